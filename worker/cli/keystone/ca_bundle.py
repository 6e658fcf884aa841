"""Selects the certificates that a plane needs from the admin's CA bundle.

Every tenant's Secret gets the plane's CA. An admin's bundle is often the machine's whole trust store, which is too
large for that. So one request goes to each address that K-ORC uses, the login's and the catalog's, and OpenSSL reports
the chain that it has verified. The part of that chain that came from the bundle is kept.
"""

import atexit
import re
import ssl
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import requests
from requests.utils import DEFAULT_CA_BUNDLE_PATH

from activities.clients import text_files
from activities.clients.keyfile import anonymous_file
from activities.clients.openstack.authentication import VerifyingAdapter
from worker.cli.output.errors import CommandError, print_stderr

MOST_BYTES = 128 * 1024 - len("cacert=\0")
"""Linux does not start a process that has a longer environment variable."""
_PEM = re.compile(r"-----BEGIN (?:TRUSTED )?CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END (?:TRUSTED )?CERTIFICATE-----")
_SECONDS = 10
_copies = ExitStack()
atexit.register(_copies.close)


@dataclass(frozen=True)
class CaBundle:
    """The CA certificates for a plane. `pem` is empty if it needs none, and `summary` describes them to the user."""

    pem: str
    summary: str


def check(path: str) -> None:
    """Raises CommandError unless the path is a bundle, or a folder of certificates."""
    try:
        if not Path(path).is_dir():
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(for_openssl(path))
    except ssl.SSLError, text_files.UnreadableContent:
        raise CommandError(f"the cacert {path} contains no PEM certificate, or a corrupt one") from None
    except OSError as error:
        raise CommandError(f"the cacert {path} cannot be read: {error.strerror}") from None


def for_openssl(path: str) -> str:
    """Returns the path of a copy in the standard form, which lasts until the CLI exits. A folder is used as it is."""
    if Path(path).is_dir():
        return path
    return _copies.enter_context(anonymous_file(text_files.pem("\n".join(_PEM.findall(_read(path))))))


def read_whole_bundle(path: str, option: str = "--whole-cacert") -> CaBundle:
    """Returns all certificates of the bundle, without a private key that the file may have. Raises CommandError."""
    pem = _certificates(path)
    if not _fits_size_limit(pem):
        raise CommandError(f"{option} cannot use {path}: it must be a file that contains certificates, at most 128 KiB")
    return CaBundle(pem, f"all certificates in {path}")


def read_needed_certificates(path: str, auth_url: str, catalog_url: str) -> CaBundle:
    """Returns the certificates of the bundle that Keystone's two addresses need. Raises CommandError."""
    certificates = _from_bundle(auth_url, path)
    if not certificates:
        raise CommandError(f"authentication at {auth_url} succeeded, but a second connection failed: try again")

    if catalog_url.startswith("https:") and catalog_url.rstrip("/") != auth_url:
        of_catalog = _from_bundle(catalog_url, path)
        certificates += of_catalog
        if not of_catalog:
            doubt = f"warning: cannot reach or verify the catalog endpoint {catalog_url} (used by K-ORC) from here"
            if _fits_size_limit(_certificates(path)):
                print_stderr(f"{doubt}, so the whole CA bundle is kept")
                return read_whole_bundle(path)
            print_stderr(
                f"{doubt}. If it uses a different CA, put both CAs in the OS_CACERT file and add --whole-cacert"
            )

    kept = list(dict.fromkeys(certificates))
    count = "1 certificate" if len(kept) == 1 else f"{len(kept)} certificates"
    return CaBundle("".join(kept), f"the {count} in {path} that Keystone needs")


def is_public(pem: str) -> bool:
    """True if all of these certificates are in the default CA bundle of the library `requests`."""
    public = _certificates(DEFAULT_CA_BUNDLE_PATH)
    return all(block in public for block in _PEM.findall(pem))


def can_verify(url: str, pem: str) -> bool:
    """True if a TLS connection to the URL is verified with these certificates, or without any with the public CAs."""
    with anonymous_file(pem.encode()) as path:
        return bool(_from_bundle(url, path if pem else DEFAULT_CA_BUNDLE_PATH))


def _fits_size_limit(pem: str) -> bool:
    return 0 < len(pem) <= MOST_BYTES


def _certificates(path: str) -> str:
    if Path(path).is_dir():
        return ""
    blocks = [block for block in _PEM.findall(_read(path)) if block.startswith(ssl.PEM_HEADER)]
    return text_files.pem("\n".join(blocks)).decode() if blocks else ""


def _read(path: str) -> str:
    return text_files.text(text_files.read(path), "replace")


def _from_bundle(url: str, path: str) -> list[str]:
    """Connects to `url`, and returns the certificates of the bundle at `path` that were needed to verify it.

    Those are the root, and any intermediates that the server does not send. The result is empty after a failure.
    """
    adapter = _ChainRecordingAdapter()
    with requests.Session() as session:
        session.mount("https://", adapter)
        try:
            session.get(url, verify=for_openssl(path), timeout=_SECONDS, allow_redirects=False)
        except requests.RequestException:
            return []
    *below, root = adapter.verified
    return [*(certificate for certificate in below if certificate not in adapter.sent), root]


class _ChainRecordingAdapter(VerifyingAdapter):
    """An adapter for `requests` that records the certificate chains of the last TLS handshake.

    `requests` is used instead of a bare socket, because it connects through the user's proxy.
    """

    def __init__(self) -> None:
        super().__init__()
        self.sent: list[str] = []
        self.verified: list[str] = []
        adapter = self

        class Handshake:
            def do_handshake(self, *args: Any) -> None:
                connection: Any = self
                super().do_handshake(*args)  # type: ignore[misc]
                # Use the private `_sslobj`, because the methods that return the chains are public only from Python
                # 3.13.
                adapter.sent = [certificate.public_bytes() for certificate in connection._sslobj.get_unverified_chain()]
                adapter.verified = [
                    certificate.public_bytes() for certificate in connection._sslobj.get_verified_chain()
                ]

        self._context.sslsocket_class = type("Socket", (Handshake, ssl.SSLSocket), {})
        # Connections through an HTTPS proxy use SSLObject instead of SSLSocket, so record its handshakes too.
        self._context.sslobject_class = type("Tunnel", (Handshake, ssl.SSLObject), {})
