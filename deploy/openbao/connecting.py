"""The options for reaching OpenBao: its client certificate from files or from a Secret, and a tunnel to its Service."""

import base64
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import urlsplit

from click import BadParameter, Option

from activities.clients import text_files
from activities.clients.keyfile import anonymous_file
from deploy.openbao.bootstrap import BootstrapError, Connection
from deploy.openbao.kubernetes import Cluster

_SECRET_KEYS = {"ca": "ca.crt", "cert": "tls.crt", "key": "tls.key"}
"""The key of a TLS Secret that can replace each option."""


def _secret_reference(text: str) -> tuple[str, str]:
    namespace, _, name = text.strip().partition("/")
    if not (namespace[:1].isalnum() and name[:1].isalnum()) or "/" in name:
        raise BadParameter(f"{text!r} is not NAMESPACE/NAME, as in cert-manager/openbao-setup")
    return namespace, name


OPTIONS = (
    Option(["--token-file"], required=True, metavar="FILE", help="OpenBao token file, or - for standard input."),
    Option(
        ["--tls-secret"],
        type=_secret_reference,
        metavar="NAMESPACE/NAME",
        help="A Secret whose ca.crt, tls.crt and tls.key are the defaults for the next three options.",
    ),
    Option(["--ca"], metavar="FILE", help="CA certificate for verifying OpenBao."),
    Option(["--cert"], metavar="FILE", help="Client certificate."),
    Option(["--key"], metavar="FILE", help="Private key of the client certificate."),
    Option(["--port-forward"], is_flag=True, help="Reach the Service in --url through `kubectl port-forward`."),
    Option(
        ["--tls-server-name"], metavar="NAME", help="The name in OpenBao's certificate, if it is not the host in --url."
    ),
)


def missing_options(options: SimpleNamespace) -> list[str]:
    if not hasattr(options, "tls_secret") or options.tls_secret:
        return []
    return [f"--{option}" for option in _SECRET_KEYS if not getattr(options, option)]


@contextmanager
def connection(options: SimpleNamespace, cluster: Cluster) -> Iterator[Connection]:
    """Yields a connection that works until the end of the block."""
    with ExitStack() as cleanup:
        ca, cert, key = _tls_files(options, cluster, cleanup)
        token = read_token(options.token_file, "--token-file")
        url, server_name = options.url, options.tls_server_name
        if options.port_forward:
            port = cleanup.enter_context(cluster.port_forward(*_service(url)))
            server_name = server_name or urlsplit(url).hostname
            url = urlsplit(url)._replace(netloc=f"127.0.0.1:{port}").geturl()
        yield Connection(url, ca, (cert, key), token, options.openbao_namespace, server_name)


def read_token(file: str, option: str) -> str:
    if file != "-" and "/" not in file and not os.path.exists(file):
        # Leave the option's value out of the message, because it may be the token itself.
        raise BootstrapError(f"the file in {option} does not exist. Pass the name of a file, not the token itself")
    return read(file, text_files.token)


def read(file: str, parse: Callable[[bytes], str]) -> str:
    try:
        return parse(
            text_files.read_stream(sys.stdin.buffer, "standard input") if file == "-" else text_files.read(file)
        )
    except text_files.UnreadableContent as error:
        raise BootstrapError(f"{'standard input' if file == '-' else file} {error}") from None
    except OSError as error:
        raise BootstrapError(f"{error.filename} cannot be read: {error.strerror}") from None


def _tls_files(options: SimpleNamespace, cluster: Cluster, cleanup: ExitStack) -> Iterator[str]:
    """Yields the paths of the CA, the certificate and the key. The values of a Secret stay in memory."""
    data = cluster.get("secrets", *options.tls_secret).get("data", {}) if options.tls_secret else {}
    for option, key in _SECRET_KEYS.items():
        if file := getattr(options, option):
            if Path(file).is_file():
                # Read the file only to enforce the size limit, because OpenSSL would read it without one.
                read(file, lambda _content: "")
            yield file
        elif data.get(key):
            yield cleanup.enter_context(anonymous_file(base64.b64decode(data[key])))
        else:
            raise BootstrapError(f"Secret {'/'.join(options.tls_secret)} has no {key}: specify --{option} FILE")


def _service(url: str) -> tuple[str, str, int]:
    """Returns the namespace, name and port of the Service in a URL."""
    parts = urlsplit(url)
    match (parts.hostname or "").split("."):
        case [name, namespace] | [name, namespace, "svc", *_] if parts.scheme == "https":
            return namespace, name, parts.port or 443
    raise BootstrapError("with --port-forward, --url must have the form https://SERVICE.NAMESPACE.svc:PORT")
