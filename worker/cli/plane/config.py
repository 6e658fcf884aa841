"""Finds the admin's login as `openstack` does: a cloud of clouds.yaml and secure.yaml, with OS_* variables over it."""

from __future__ import annotations

import argparse
import getpass
import logging
import os
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from openstack.config import OpenStackConfig
from openstack.exceptions import ConfigException

from worker.cli.errors import NotDone

_AUTH = (
    "auth_url", "username", "user_id", "password", "user_domain_name", "user_domain_id",
    "project_name", "project_id", "project_domain_name", "project_domain_id",
    "application_credential_id", "application_credential_name", "application_credential_secret",
)  # fmt: skip
_TYPES = ("password", "v3password", "v3applicationcredential")
_SELECTORS = ("OS_CLOUD", "OS_CLOUD_NAME", "OS_CLIENT_CONFIG_FILE", "OS_CLIENT_SECURE_FILE")
_NO_CLOUD = "name a cloud of your clouds.yaml with --os-cloud, or source the admin's openrc"


@dataclass(frozen=True)
class AdminCloud:
    """The admin's settings.

    auth_url  ends in /v3
    auth      the other fields of the login, by their names in clouds.yaml
    region    empty if the settings name none
    ca_file   empty if the system's authorities are to be trusted
    """

    auth_url: str
    auth: Mapping[str, str] = field(repr=False)
    region: str
    interface: str
    ca_file: str

    @property
    def has_password(self) -> bool:
        return "application_credential_secret" not in self.auth

    def authority(self) -> str:
        """Only the certificates of the file, which may also have a private key."""
        if not self.ca_file:
            return ""
        try:
            certificates = x509.load_pem_x509_certificates(Path(self.ca_file).read_bytes())
        except OSError as error:
            raise NotDone(f"the cacert {self.ca_file} cannot be read: {error.strerror}") from None
        except ValueError:
            raise NotDone(f"the cacert {self.ca_file} has no certificate in PEM format") from None
        return "".join(each.public_bytes(Encoding.PEM).decode() for each in certificates)


def load(name: str | None) -> AdminCloud:
    """Raises NotDone with the cause if the settings give no login that a plane can use."""
    config = _config(name or os.environ.get("OS_CLOUD", "").strip() or None)
    auth = _auth(config)
    auth_url = _versioned(auth.pop("auth_url", ""))
    if (type_ := config.get("auth_type") or "password") not in _TYPES:
        raise NotDone(f"a plane cannot use the auth_type {type_}: give it a password or an application credential")
    if config.get("cert"):
        raise NotDone("the cloud logs in with a client certificate, which K-ORC cannot present")
    interface = str(config.get("interface") or "public").removesuffix("URL")
    if interface not in ("public", "internal", "admin"):
        raise NotDone(f"the interface {interface!r} is not public, internal or admin")
    ca_file = os.path.expanduser(config.get("cacert") or "") if auth_url.startswith("https:") else ""
    if "\n" in ca_file:
        raise NotDone("the cloud's cacert is a certificate, but it has to be the path of a file")
    return AdminCloud(auth_url, _with_secret(auth), str(config.get("region_name") or ""), interface, ca_file)


def of_entry(entry: Mapping[str, Any], ca_file: str) -> AdminCloud:
    """The login of one cloud in a Secret's clouds.yaml. Its paths, plugins and profiles are ignored."""
    auth = _auth(entry)
    auth_url = _versioned(auth.pop("auth_url", ""))
    return AdminCloud(auth_url, auth, region="", interface="", ca_file=ca_file)


def _config(name: str | None) -> dict[str, Any]:
    """The loader's errors are not quoted unless they are its own, because they may contain a password."""
    # An openrc with CRLF line ends leaves a carriage return in every value.
    variables = {
        key.removeprefix("OS_").lower(): value.rstrip("\r")
        for key, value in os.environ.items()
        if key.startswith("OS_") and key not in _SELECTORS
    }
    try:
        loader = _loader()
        # The loader adds a cloud for the variables, and a placeholder if there is no other.
        in_files = [each for each in loader.get_cloud_names() if each not in (loader.envvar_key, "defaults")]
        if name is None and "auth_url" not in variables:
            name = _only(in_files)
        if name is not None and name not in in_files:
            raise NotDone(f"there is no cloud {name!r}: {_known(loader, in_files)}")
        # With an empty name, the loader starts from its defaults.
        return dict(loader.get_one(name or "", validate=False, argparse=argparse.Namespace(**variables)).config)
    except ConfigException as error:
        raise NotDone(f"the cloud's settings cannot be used: {error}") from None
    except (AttributeError, IndexError, KeyError, TypeError, ValueError):
        raise NotDone("clouds.yaml or secure.yaml does not have the structure that `openstack` reads") from None


def _loader() -> OpenStackConfig:
    """The loader only logs that it skips a broken file, and would then take the settings from elsewhere."""

    class Refusing(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            raise NotDone(f"a file of the cloud's settings cannot be read. {record.getMessage()}")

    log, handler = logging.getLogger("openstack.config"), Refusing(logging.WARNING)
    log.addHandler(handler)
    try:
        return OpenStackConfig()
    finally:
        log.removeHandler(handler)


def _only(clouds: list[str]) -> str:
    if not clouds:
        raise NotDone(f"there is no clouds.yaml and no OS_AUTH_URL: {_NO_CLOUD}")
    if len(clouds) > 1:
        raise NotDone(f"clouds.yaml has several clouds: name the admin's with --os-cloud ({_listed(clouds)})")
    return clouds[0]


def _known(loader: OpenStackConfig, clouds: list[str]) -> str:
    if not clouds:
        return "no clouds.yaml was found here, in ~/.config/openstack, in /etc/openstack or at OS_CLIENT_CONFIG_FILE"
    return f"{loader.config_filename} has {_listed(clouds)}"


def _listed(clouds: list[str]) -> str:
    return ", ".join(map(str, clouds))


def _auth(config: Mapping[str, Any]) -> dict[str, str]:
    """Variables arrive beside `auth`, and take precedence. YAML reads a password of digits as a number."""
    given = {**(config.get("auth") or {}), **{key: config[key] for key in _AUTH if config.get(key)}}
    if given.get("system_scope") or config.get("system_scope"):
        raise NotDone("the login has a system scope, but a plane needs one on a project, such as admin")
    auth = {key: str(given[key]) for key in _AUTH if given.get(key) not in (None, "")}
    # `openstack` has the same default.
    default = str(given.get("default_domain") or config.get("default_domain") or "default")
    for owner, name in (("user", "username"), ("project", "project_name")):
        if name in auth and not {f"{owner}_domain_name", f"{owner}_domain_id"} & auth.keys():
            auth[f"{owner}_domain_id"] = default
    return auth


def _with_secret(auth: dict[str, str]) -> dict[str, str]:
    """Asks for a missing password on a terminal. The clouds.yaml that Horizon offers has none."""
    if any(key.startswith("application_credential") for key in auth):
        if "application_credential_secret" not in auth:
            raise NotDone("the application credential has no secret: put it into secure.yaml")
        named = "application_credential_name" in auth and {"username", "user_id"} & auth.keys()
        if not ("application_credential_id" in auth or named):
            raise NotDone("the application credential needs its id, or its name and its user")
        return auth
    if not {"username", "user_id"} & auth.keys():
        raise NotDone(f"the login names no user: {_NO_CLOUD}")
    if "password" not in auth and not sys.stdin.isatty():
        raise NotDone("the login has no password: put it into secure.yaml or OS_PASSWORD")
    return auth if "password" in auth else {**auth, "password": getpass.getpass("The admin's password: ")}


def _versioned(url: str) -> str:
    try:
        parts = urlsplit(url.strip())
    except ValueError:
        parts = urlsplit("")
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.username:
        raise NotDone("the cloud has no auth_url such as https://keystone.example.com:5000/v3")
    path = parts.path.rstrip("/").removesuffix("/v2.0").removesuffix("/v3")
    return f"{parts.scheme}://{parts.netloc}{path}/v3"
