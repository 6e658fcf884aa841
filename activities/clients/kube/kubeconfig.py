"""Turns a kubeconfig into a transport.

Only the chosen context counts, and unknown fields are ignored. A registration's kubeconfig must embed its credentials.
Fields that run a program, read a local file or contact another server are refused there, because the Secret's author
must not gain access to this machine.
"""

import base64
import hashlib
import json
import os
import re
import ssl
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import quote

import yaml
from kubernetes.aio.client import Configuration
from kubernetes.aio.config import ConfigException, kube_config
from yarl import URL

from activities.api.text.documents import LimitedDecoder, LimitedLoader, TooComplex, describe_mistake
from activities.clients import proxies, text_files
from activities.clients.keyfile import anonymous_file
from activities.clients.kube import plugin
from activities.clients.kube.transport import Transport

Fields = dict[str, Any]

SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")

_PLUGIN_EXTENSION = "client.authentication.k8s.io/exec"
_EXTERNAL = (
    "exec", "auth-provider", "tokenFile", "client-certificate", "client-key", "certificate-authority", "proxy-url",
)  # fmt: skip


class BadKubeconfig(Exception):
    """An unusable kubeconfig or registration. The message gives the reason and never quotes a credential."""


class _UnusableKubeconfig(ValueError):
    """The reason for a `BadKubeconfig`."""


def read(file: Path) -> Fields:
    """Reads and parses a kubeconfig file."""
    try:
        return parse(text_files.read(file), f"the kubeconfig {file}")
    except OSError as error:
        raise BadKubeconfig(f"the kubeconfig {file} cannot be read: {error.strerror}") from None


def parse(content: bytes, description: str) -> Fields:
    """Parses a kubeconfig, and checks that its sections are lists of named entries.

    `description` names it in errors.
    """
    with _as_bad_kubeconfig(f"{description} cannot be read"):
        document = _load_json_or_yaml(text_files.text(content, "replace"))
        if not isinstance(document, dict):
            # The two prefixes are how a YAML and a JSON document that begin with `apiVersion` look in base64.
            encoded = isinstance(document, str) and document.startswith(("YXBpVmVyc2lvb", "eyJhcGlWZXJzaW9u"))
            raise _UnusableKubeconfig(
                "it is still base64-encoded; decode it" if encoded else "it has no clusters, users and contexts"
            )
        for key in ("cluster", "user", "context"):
            entries = document.get(f"{key}s") or []
            if not isinstance(entries, list) or not all(
                isinstance(each, dict) and "name" in each and isinstance(each.get(key) or {}, dict) for each in entries
            ):
                raise _UnusableKubeconfig(f"'{key}s' is not a list of entries with 'name' and '{key}'")
        return document


async def trusted_transport(
    content: Fields, description: str, folder: Path, context: str | None, *, interactive: bool
) -> Transport:
    """Builds a transport from the kubeconfig of the product or of a person. Relative paths start at `folder`.

    interactive  standard error is read by a person and is not a log
    """
    with _as_bad_kubeconfig(f"{description} cannot be used"):
        cluster, user = _cluster_and_user(content, context)
        credentials = None
        if user.get("exec"):
            info = _cluster_info(cluster, folder) if _wants_cluster_info(user["exec"]) else None
            credentials = await plugin.log_in(user["exec"], info, folder, logs_to_terminal=interactive)
            user = {**user, **credentials.user}
        elif user.get("auth-provider"):
            user = {**user, "token": await _auth_provider_token(user)}
        try:
            return replace(_build_transport(cluster, user, folder), plugin_credentials=credentials)
        except _UnusableKubeconfig:
            # Discard the cached credentials, because the plugin may have returned the invalid field.
            if credentials:
                credentials.discard()
            raise


def has_context(content: Fields, name: str) -> bool:
    return any(str(each["name"]) == name for each in content.get("contexts") or [])


def target_transport(name: str, kubeconfig: bytes) -> Transport:
    """Builds a transport from a target cluster's kubeconfig. A single context need not be marked as current."""
    description = f"the kubeconfig of cluster {name}"
    content = parse(kubeconfig, description)
    with _as_bad_kubeconfig(f"{description} cannot be used"):
        contexts = list(_entries_by_name(content, "context"))
        if not contexts:
            _reject_external_credentials(description, *_entries_by_name(content, "user").values())
        only = contexts[0] if len(contexts) == 1 else None
        cluster, user = _cluster_and_user(content, _string_field(content, "current-context") or only)
        _reject_external_credentials(description, cluster, user)
        return _build_transport(cluster, user, Path())


def in_cluster_transport() -> Transport:
    """Builds a transport that logs in with the pod's ServiceAccount."""
    host, port = (os.environ.get(f"KUBERNETES_SERVICE_{part}") for part in ("HOST", "PORT"))
    if not host or not port:
        raise BadKubeconfig("not running in a pod and no kubeconfig given: set C5C3_KUBECONFIG to a kubeconfig file")
    if ":" in host:
        # An IPv6 address needs brackets in a URL.
        host = f"[{host}]"
    cluster = {"server": f"https://{host}:{port}", "certificate-authority": "ca.crt"}
    with _as_bad_kubeconfig("C5C3_KUBECONFIG is not set, and the pod's ServiceAccount cannot be used"):
        return _build_transport(cluster, {"tokenFile": "token"}, SERVICE_ACCOUNT)


@contextmanager
def _as_bad_kubeconfig(failure: str) -> Iterator[None]:
    try:
        yield
    except (_UnusableKubeconfig, proxies.BadProxy, plugin.PluginFailed) as error:
        raise BadKubeconfig(f"{failure}: {error}") from None


def _load_json_or_yaml(text: str) -> object:
    with suppress(ValueError):
        # Try JSON first, because it may be indented with tabs, which YAML forbids.
        return json.loads(text, cls=LimitedDecoder)
    # Strip trailing whitespace, because PyYAML rejects a tab at the end of a line.
    text = "\n".join(line.rstrip() for line in text.split("\n"))
    try:
        return next((each for each in yaml.load_all(text, LimitedLoader) if each), {})
    except TooComplex as error:
        raise _UnusableKubeconfig(f"it {error}") from None
    except Exception as error:
        # Catch every exception, because PyYAML raises built-in errors for malformed dates and tagged values.
        if mistake := describe_mistake(text, error):
            raise _UnusableKubeconfig(f"it is not valid YAML: {mistake}") from None
        mark = getattr(error, "problem_mark", None)
        where = f" (line {mark.line + 1}, column {mark.column + 1})" if mark else ""
        raise _UnusableKubeconfig(f"it is not valid YAML{where}") from None


def _string_field(fields: Fields, key: str) -> str:
    value = fields.get(key)
    if isinstance(value, dict | list):
        raise _UnusableKubeconfig(f"{key} is not a string")
    return "" if value is None else str(value)


def _is_true(fields: Fields, key: str) -> bool:
    return _string_field(fields, key).lower() == "true"


def _entries_by_name(content: Fields, key: str) -> dict[str, Fields]:
    return {_string_field(each, "name"): each.get(key) or {} for each in reversed(content.get(f"{key}s") or [])}


def _cluster_and_user(content: Fields, context: str | None) -> tuple[Fields, Fields]:
    """The cluster and the user of this context, by default of the current context."""

    def named(key: str, name: str) -> Fields:
        entries = _entries_by_name(content, key)
        if name in entries:
            return entries[name]
        missing = f"it has no {key} {name!r}" if name else f"it has no current {key}"
        raise _UnusableKubeconfig(f"{missing} (its {key}s: {', '.join(sorted(entries)) or 'none'})")

    if not any(content.values()):
        raise _UnusableKubeconfig("it is empty")
    chosen = named("context", context or _string_field(content, "current-context"))
    user = _string_field(chosen, "user")
    cluster = named("cluster", _string_field(chosen, "cluster"))
    if not user or not content.get("users"):
        # Without a user, requests are sent anonymously, which works behind `kubectl proxy`.
        return cluster, {}
    return cluster, named("user", user)


def _reject_external_credentials(description: str, *entries: Fields) -> None:
    if used := [key for key in _EXTERNAL if any(each.get(key) for each in entries)]:
        raise BadKubeconfig(
            f"{description} uses {', '.join(used)}: only embedded credentials are accepted (certificate-authority-data,"
            " client-certificate-data, client-key-data, password, token, username)"
        )


def _build_transport(cluster: Fields, user: Fields, folder: Path) -> Transport:
    server = _parse_server_url(_string_field(cluster, "server").strip())
    proxy = _string_field(cluster, "proxy-url").strip()
    secure = server.scheme == "https"
    tls, tls_digest = _build_tls_context(cluster, user, folder) if secure else (None, "")
    server_name = _string_field(cluster, "tls-server-name").strip() if secure else ""
    address = str(server).rstrip("/")
    verified_server = ""
    if tls is not None and tls.verify_mode is not ssl.CERT_NONE:
        authority = _read_credential(
            cluster, "certificate-authority-data", "certificate-authority", folder, text_files.pem
        )
        verified_server = hashlib.sha256(repr((address, server_name, authority)).encode()).hexdigest()
    return Transport(
        address,
        tls=tls,
        tls_digest=tls_digest,
        verified_server=verified_server,
        server_name=server_name or None,
        proxy=proxies.parse("proxy-url", proxy) if proxy else proxies.for_server(server),
        headers=_impersonation(user),
        authorization=_authorization(user, folder),
        reload=(lambda: _authorization(user, folder)) if user.get("tokenFile") else None,
    )


def _parse_server_url(value: str) -> URL:
    if "@" in value:
        raise _UnusableKubeconfig("server contains credentials, which belong under 'users'")
    with suppress(ValueError):
        url = URL(value if "://" in value else f"https://{value}")
        if url.scheme in ("http", "https") and re.fullmatch(r"([\w:-]{1,63}(\.|$))+", url.host or ""):
            return url.with_query(None).with_fragment(None)
    raise _UnusableKubeconfig(f"server {value!r} is not an address such as https://HOST:6443")


def _read_credential[T](
    fields: Fields, inline: str, file: str, folder: Path, parser: Callable[[bytes | str], T]
) -> T | None:
    """Reads a credential that a kubeconfig can hold either itself or as a path, such as `token` and `tokenFile`.

    inline  the field with the credential itself, which takes precedence
    file    the field with the path
    """
    value = _string_field(fields, inline)
    path = folder / _string_field(fields, file)
    try:
        if not value:
            return parser(text_files.read(path)) if fields.get(file) else None
        # A `-data` field should be base64, but users also paste plain PEM into it.
        is_base64 = inline.endswith("-data") and "-----" not in value
        return parser(text_files.from_base64(value) if is_base64 else value)
    except text_files.UnreadableContent as error:
        source = inline if value else f"{file} {path}"
        raise _UnusableKubeconfig(f"{source} {error}") from None
    except OSError as error:
        raise _UnusableKubeconfig(f"{file} {path} cannot be read ({error.strerror})") from None


def _authorization(user: Fields, folder: Path) -> str:
    if token := _read_credential(user, "token", "tokenFile", folder, text_files.token):
        return f"Bearer {token.removeprefix('Bearer ')}"
    name, password = (_string_field(user, key).rstrip("\r\n") for key in ("username", "password"))
    return "Basic " + base64.b64encode(f"{name}:{password}".encode(errors="replace")).decode() if name else ""


def _impersonation(user: Fields) -> list[tuple[str, str]]:
    extra = user.get("as-user-extra") or {}
    if not isinstance(extra, dict):
        raise _UnusableKubeconfig("as-user-extra is not a mapping")
    given = {"User": user.get("as"), "Uid": user.get("as-uid"), "Group": user.get("as-groups")}
    given |= {f"Extra-{quote(str(key), safe='', errors='replace')}": values for key, values in extra.items()}
    return [
        (f"Impersonate-{header}", _string_field({"as": each}, "as").strip())
        for header, values in given.items()
        for each in (values if isinstance(values, list) else [values])
        if each
    ]


def _build_tls_context(cluster: Fields, user: Fields, folder: Path) -> tuple[ssl.SSLContext, str]:
    """Returns the TLS context, and a digest of its certificates by which a change is noticed."""
    authority, certificate, key = (
        _read_credential(fields, f"{name}-data", name, folder, text_files.pem)
        for fields, name in ((cluster, "certificate-authority"), (user, "client-certificate"), (user, "client-key"))
    )
    # Avoid `create_default_context`, because since Python 3.13 it rejects older CAs that kubectl accepts.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    try:
        if _is_true(cluster, "insecure-skip-tls-verify"):
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        elif authority:
            context.load_verify_locations(cadata=authority.decode())
        else:
            context.load_default_certs()
    except ssl.SSLError:
        raise _UnusableKubeconfig("certificate-authority contains no certificate") from None
    if certificate:
        try:
            with anonymous_file(certificate + (key or b"")) as file:
                context.load_cert_chain(file)
        except ssl.SSLError:
            raise _UnusableKubeconfig("client-certificate and client-key are not a valid key pair") from None
    # If the system's CAs are used, include them in the digest, so that a renewal detects when they change.
    made_from = (authority or context.get_ca_certs(binary_form=True), certificate, context.verify_mode)
    return context, hashlib.sha256(repr(made_from).encode()).hexdigest()


def _wants_cluster_info(fields: object) -> bool:
    return isinstance(fields, dict) and _is_true(fields, "provideClusterInfo")


def _cluster_info(cluster: Fields, folder: Path) -> Fields:
    """Describes the cluster for a login plugin. As in client-go, empty fields are left out, except for `config`."""
    authority = _read_credential(cluster, "certificate-authority-data", "certificate-authority", folder, text_files.pem)
    info = {
        "server": _string_field(cluster, "server").strip(),
        "tls-server-name": _string_field(cluster, "tls-server-name").strip(),
        "insecure-skip-tls-verify": _is_true(cluster, "insecure-skip-tls-verify"),
        "certificate-authority-data": base64.b64encode(authority or b"").decode(),
        "proxy-url": _string_field(cluster, "proxy-url").strip(),
        "disable-compression": _is_true(cluster, "disable-compression"),
    }
    return {**{key: value for key, value in info.items() if value}, "config": _plugin_extension(cluster)}


def _plugin_extension(cluster: Fields) -> object:
    extensions = cluster.get("extensions") or []
    if not isinstance(extensions, list) or not all(isinstance(each, dict) for each in extensions):
        raise _UnusableKubeconfig("'extensions' is not a list of entries with 'name' and 'extension'")
    return next((each.get("extension") for each in extensions if each.get("name") == _PLUGIN_EXTENSION), None)


async def _auth_provider_token(user: Fields) -> str:
    """The token of the user's `auth-provider`, from the `kubernetes` package."""
    entries = {"user": user, "cluster": {}, "context": {"user": "only", "cluster": "only"}}
    content = {f"{key}s": [{"name": "only", key: fields}] for key, fields in entries.items()}
    configuration = Configuration()
    try:
        await kube_config.KubeConfigLoader(content, "only").load_and_set(configuration)
        return str(configuration.api_key["BearerToken"])
    except Exception as error:
        # Quote only these two error types, because other errors may contain the auth provider's response.
        cause = str(error) if isinstance(error, ConfigException | OSError) else "it returned no credentials"
        raise _UnusableKubeconfig(f"authentication with auth-provider failed ({cause})") from None
