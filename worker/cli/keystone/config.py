"""Finds the admin's credential as `openstack` does."""

import argparse
import getpass
import json
import os
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

import yaml
from openstack.config import OpenStackConfig
from openstack.config.cloud_region import CloudRegion
from openstack.exceptions import ConfigException

from activities.api.text.documents import SPECIAL_SPACE, LimitedDecoder, LimitedLoader, TooComplex, describe_mistake
from activities.clients import text_files
from activities.clients.openstack.authentication import AUTH_FIELDS, default_domains
from worker.cli.keystone import ca_bundle
from worker.cli.output.errors import CommandError

# -- loader ------------------------------------------------------------------------------------------------------------
# Replaces the way in which openstacksdk reads clouds.yaml and secure.yaml.
#
# openstacksdk skips a broken file and takes the settings from the next one. It also logs the parser's error, which can
# quote a password, and reads an unquoted password such as `01234567` or `yes` as a number or a boolean.

QUOTE = "put values with special characters in single quotes"
_TEXT_KEYS = ("password", "secret", "name", "_id", "-id", "domain")
"""The endings of the keys whose values are texts, whatever they look like."""
_TAG = "tag:yaml.org,2002:"
_GUESSED = tuple(_TAG + name for name in ("int", "float", "bool", "timestamp", "value"))


class CloudConfigLoader(OpenStackConfig):
    """Reads the files by `_parse_file`, and raises CommandError for a broken one."""

    def _load_yaml_json_file(self, filelist: list[str]) -> tuple[str, dict[str, Any]] | tuple[None, None]:
        for path in filelist:
            try:
                content = text_files.read(path)
            except text_files.TooLarge as error:
                raise CommandError(f"{path} cannot be read: {error.strerror}") from None
            except OSError:
                # Skip unreadable files as `openstack` does, because often only root can read those in /etc/openstack.
                continue
            parsed = _parse_file(path, content)
            # openstacksdk fails on a `clouds` key without a value.
            return path, {"clouds": {}} if parsed == {"clouds": None} else parsed
        return None, None

    def _validate_config_file(self, path: str, data: Any) -> bool:
        if not isinstance(data, dict) or "clouds" not in data:
            raise CommandError(f"{path} cannot be read: it lacks the key `clouds`")
        return True


def _parse_file(path: str, content: bytes) -> Any:
    """Parses a file as JSON or YAML. An error names only the line's number, because the line may have a password."""
    try:
        if path.endswith(".json"):
            return json.loads(content, cls=LimitedDecoder)
        return yaml.load(content, _VerbatimLoader)
    except (yaml.YAMLError, ValueError, LookupError, AttributeError) as error:
        fault = describe_mistake(text_files.text(content, "replace"), error) or _describe_error(error)
    raise CommandError(f"{path} cannot be read: {fault}")


def _describe_error(error: Exception) -> str:
    if isinstance(error, TooComplex):
        return f"it {error}"
    if isinstance(error, json.JSONDecodeError):
        return f"line {error.lineno} is not valid JSON"
    if isinstance(error, yaml.MarkedYAMLError):
        place = f"line {error.problem_mark.line + 1}" if error.problem_mark else "it"
        return f"{place} is not valid YAML. Check its indentation, and {QUOTE}"
    if isinstance(error, yaml.YAMLError | UnicodeError):
        return "it has a control character, or is not saved as UTF-8"
    return f"it is not valid YAML; {QUOTE}"


class _VerbatimLoader(LimitedLoader):
    """A YAML loader that reads keys, names, ids and secrets as strings, even if they look like `0123` or `yes`."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        self.flatten_mapping(node)
        for key, value in node.value:
            if _has_misplaced_space(key, value):
                raise yaml.MarkedYAMLError(problem_mark=key.start_mark)
            if key.tag in _GUESSED:
                key.tag = f"{_TAG}str"
            if value.tag in _GUESSED and str(key.value).endswith(_TEXT_KEYS):
                value.tag = f"{_TAG}str"
        return super().construct_mapping(node, deep)


def _has_misplaced_space(key: yaml.Node, value: yaml.Node) -> bool:
    """True if a special space was meant as indentation or as a separator, which YAML reads as a part of the text."""
    if isinstance(key, yaml.ScalarNode) and not key.style and SPECIAL_SPACE.match(key.value):
        return True
    is_section = key.value in ("clouds", "auth")
    return is_section and isinstance(value, yaml.ScalarNode) and bool(SPECIAL_SPACE.search(value.value))


# -- the admin's credential --------------------------------------------------------------------------------------------
# Finds the admin's login as `openstack` does: a cloud of clouds.yaml and secure.yaml, with OS_* variables over it.

INTERFACES = ("public", "internal", "admin")
SECRETS = ("password", "application_credential_secret")
_TYPES = ("password", "v3password", "v3applicationcredential")
_SELECTORS = ("OS_CLOUD", "OS_CLOUD_NAME", "OS_CLIENT_CONFIG_FILE", "OS_CLIENT_SECURE_FILE")
_USE_OPENRC = ". To use the OS_* variables of your openrc, omit --os-cloud and unset OS_CLOUD"
_NO_CLOUD = "select a cloud from your clouds.yaml with --os-cloud, or source an admin openrc file"


@dataclass(frozen=True)
class AdminCloud:
    """The login and the settings of Keystone's administrator.

    auth_url  ends in /v3
    auth      the other fields of the login, by their names in clouds.yaml
    region    Keystone's region. Empty if the settings name none
    ca_file   a file or a folder. Empty if the public authorities are to be trusted
    source    where the settings were found, for people
    assumed   which of `interface`, `cacert`, `user_domain_id` and `project_domain_id` the cloud does not name

    `service_region` is the region of the other services, which differs if `identity_region_name` is set.
    `overridden` has the OS_* variables that replace a part of the login in clouds.yaml.
    `from_secret` means that the settings were read from a Secret, so the OS_* variables have no effect.
    """

    auth_url: str
    auth: Mapping[str, str] = field(repr=False)
    region: str
    interface: str
    ca_file: str
    source: str = ""
    assumed: frozenset[str] = frozenset()
    overridden: tuple[str, ...] = ()
    from_secret: bool = False
    service_region: str = ""

    @property
    def has_password(self) -> bool:
        return "application_credential_secret" not in self.auth


def load(name: str | None, interface: str | None = None) -> AdminCloud:
    """Returns the credential of the cloud `name`, or of OS_CLOUD or the OS_* variables.

    Raises CommandError if it is unusable.
    """
    cloud, source, overridden = _load_cloud(name or os.environ.get("OS_CLOUD", "").strip() or None)
    config = cloud.config
    given = _auth_fields(config)
    auth_url = with_v3_path(given.pop("auth_url", ""))
    type_ = config.get("auth_type") or "password"
    if type_ not in _TYPES:
        raise CommandError(f"auth_type {type_} is not supported: use a password or an application credential")
    if config.get("cert"):
        raise CommandError("the cloud is configured with a client certificate, which K-ORC does not support")

    domains = default_domains(given, config)
    assumed = set(domains)
    interface = interface or _interface(cloud)
    if not interface:
        assumed.add("interface")
    ca_file = _own_ca_file(config)
    if not ca_file:
        assumed.add("cacert")
        # Fall back to the environment variables that the requests library reads.
        ca_file = os.environ.get("REQUESTS_CA_BUNDLE") or os.environ.get("CURL_CA_BUNDLE") or ""
    return AdminCloud(
        auth_url=auth_url,
        ca_file=_validate_ca_file(ca_file) if ca_file and auth_url.startswith("https:") else "",
        auth=_with_secret({**given, **domains}),
        region=cloud.get_region_name("identity") or "",
        service_region=cloud.get_region_name() or "",
        interface=interface or "public",
        source=source,
        assumed=frozenset(assumed),
        overridden=overridden,
    )


def cloud_from_entry(entry: Mapping[str, Any], ca_file: str) -> AdminCloud:
    """Returns the login of one cloud in a Secret's clouds.yaml. Its paths, plugins and profiles are ignored."""
    auth = _auth_fields(entry)
    auth_url = with_v3_path(auth.pop("auth_url", ""))
    return AdminCloud(auth_url, {**auth, **default_domains(auth, entry)}, region="", interface="", ca_file=ca_file)


def _load_cloud(name: str | None) -> tuple[CloudRegion, str, tuple[str, ...]]:
    """Loads the cloud's settings with openstacksdk. Returns them, with `source` and `overridden` of `AdminCloud`."""
    # Strip carriage returns, because an openrc file with CRLF line endings leaves one in every value.
    variables = {
        key.removeprefix("OS_").lower(): value.rstrip("\r")
        for key, value in os.environ.items()
        if key.startswith("OS_") and key not in _SELECTORS
    }
    # Keep secrets away from the openstacksdk loader, which would expand braces in them. They are added back below.
    secrets = {key: variables.pop(key) for key in SECRETS if variables.get(key)}
    try:
        loader = CloudConfigLoader(override_defaults={"interface": ""})
        # Exclude the two clouds that the loader adds itself: one for the OS_* variables, and the placeholder
        # `defaults`.
        in_files = [known for known in loader.get_cloud_names() if known not in (loader.envvar_key, "defaults")]
        if name is None and "auth_url" not in variables:
            name = _only_cloud(loader, in_files)
        if name is not None and name not in in_files:
            hint = _USE_OPENRC if "auth_url" in variables else ""
            raise CommandError(f"there is no cloud {name!r}: {_describe_known_clouds(loader, in_files)}{hint}")
        overridden = _overriding_variables(loader.cloud_config["clouds"][name], variables | secrets) if name else ()
        # With an empty name, the loader starts from its defaults.
        cloud = loader.get_one(name or "", validate=False, argparse=argparse.Namespace(**variables))
    except ConfigException as error:
        # Cut the values from the error message, because it may quote the settings, including the password.
        without_values = str(error).partition("{")[0].removesuffix(" at: ")
        raise CommandError(f"the cloud's settings cannot be used: {without_values}") from None
    except AttributeError, IndexError, KeyError, TypeError, ValueError:
        raise CommandError("clouds.yaml or secure.yaml does not have the structure that `openstack` expects") from None
    cloud.config.update(secrets)

    if name is None:
        return cloud, "the OS_* variables", ()
    source = f"cloud {name!r} of {loader.config_filename or loader.secure_config_filename}"
    if secrets or any(variables.values()):
        source += " and the OS_* variables"
    return cloud, source, overridden


def _overriding_variables(entry: Mapping[str, Any], variables: Mapping[str, str]) -> tuple[str, ...]:
    """Returns the names of the variables that differ from the login of this cloud in clouds.yaml."""
    written = entry.get("auth") or {}
    in_both = [key for key in AUTH_FIELDS if written.get(key) and variables.get(key)]
    return tuple(f"OS_{key.upper()}" for key in in_both if variables[key] != str(written[key]))


def _interface(cloud: CloudRegion) -> str:
    """Returns the catalog's interface for Keystone: public, internal or admin. Empty if the settings name none."""
    named = cloud.get_interface("identity") or ""
    if isinstance(named, list):
        # Use the first interface, because the list is in order of preference.
        named = named[0]
    interface = str(named).removesuffix("URL")
    if interface and interface not in INTERFACES:
        raise CommandError(f"the interface {interface!r} is not public, internal or admin")
    return interface


def _own_ca_file(config: Mapping[str, Any]) -> str:
    """Returns the path in `cacert`, or else the one in `verify`, as openstacksdk does. Empty if there is none."""
    verify = config.get("verify")
    if str(verify).lower() in ("true", "false", "0", "1"):
        # `verify` is a Boolean here, so it does not name a CA file.
        verify = None
    return str(config.get("cacert") or verify or "")


def _validate_ca_file(ca_file: str) -> str:
    path = os.path.expanduser(ca_file.rstrip("\r"))
    if "\n" in path or "-----BEGIN" in path:
        raise CommandError("the cloud's cacert must be the path of a file, not an inline certificate")
    ca_bundle.check(path)
    return path


def _only_cloud(loader: CloudConfigLoader, clouds: list[str]) -> str:
    if not clouds and loader.config_filename:
        raise CommandError(
            f"{loader.config_filename} has no clouds: add the admin cloud, or source an admin openrc file"
        )
    if not clouds:
        raise CommandError(f"there is no clouds.yaml and no OS_AUTH_URL: {_NO_CLOUD}")
    if len(clouds) > 1:
        raise CommandError(
            f"clouds.yaml has several clouds: select the admin cloud with --os-cloud ({_join_names(clouds)})"
        )
    return clouds[0]


def _describe_known_clouds(loader: CloudConfigLoader, clouds: list[str]) -> str:
    if not (clouds or loader.config_filename):
        return (
            "no clouds.yaml was found in the current directory, in ~/.config/openstack, in /etc/openstack or at"
            " OS_CLIENT_CONFIG_FILE"
        )
    return f"{loader.config_filename} has {_join_names(clouds) or 'no clouds'}"


def _join_names(clouds: list[str]) -> str:
    return ", ".join(map(str, clouds))


def _auth_fields(config: Mapping[str, Any]) -> dict[str, str]:
    """Returns a cloud's credential fields, such as `username`. Raises CommandError if they are unusable.

    openstacksdk puts the values of OS_* variables at the top level of `config`. They override those under `auth`.
    """
    given = {**(config.get("auth") or {}), **{key: config[key] for key in AUTH_FIELDS if config.get(key)}}
    if given.get("system_scope") or config.get("system_scope"):
        raise CommandError("the credential has a system scope, but must be scoped to a project, such as admin")
    for key in AUTH_FIELDS:
        if isinstance(given.get(key), list | dict):
            raise CommandError(f"auth.{key} was parsed as a YAML list or mapping: {QUOTE}")
    return {key: str(given[key]) for key in AUTH_FIELDS if given.get(key) not in (None, "")}


def _with_secret(auth: dict[str, str]) -> dict[str, str]:
    """Checks that the login is complete. Asks for a missing password, because Horizon's clouds.yaml has none."""
    if any(key.startswith("application_credential") for key in auth):
        if "application_credential_secret" not in auth:
            raise CommandError("the application credential has no secret: put it into secure.yaml")
        named = "application_credential_name" in auth and {"username", "user_id"} & auth.keys()
        if not ("application_credential_id" in auth or named):
            raise CommandError("the application credential needs either an ID, or a name and a user")
        return auth
    if not {"username", "user_id"} & auth.keys():
        raise CommandError("the admin credential has no user: set auth.username in clouds.yaml, or OS_USERNAME")
    if "password" in auth:
        return auth
    if not sys.stdin.isatty():
        raise CommandError(f"no password is set: put it into secure.yaml or OS_PASSWORD, and {QUOTE}")
    return {**auth, "password": getpass.getpass("Admin password: ")}


def with_v3_path(url: str, fault: str = "the cloud needs an auth_url") -> str:
    """Returns Keystone's URL with the path ending in /v3. Raises CommandError if it is no such URL."""
    try:
        parts = urlsplit(url.strip())
    except ValueError:
        parts = urlsplit("")
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.username:
        raise CommandError(f"{fault} such as https://keystone.example.com:5000/v3")
    path = parts.path.rstrip("/").removesuffix("/v2.0").removesuffix("/v3")
    return f"{parts.scheme}://{parts.netloc}{path}/v3"
