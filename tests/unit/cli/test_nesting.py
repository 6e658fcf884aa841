"""Every reader of a user's YAML or JSON rejects deep nesting and exploding aliases, and names the limit."""

import json

import pytest
import yaml
from click.testing import CliRunner

from activities.api.planes.controlplane import ControlPlane
from activities.api.text.documents import LimitedDecoder, LimitedLoader
from activities.clients.kube import kubeconfig
from activities.kinds.controlplane import logins
from worker.cli.__main__ import main
from worker.cli.keystone import config, stored_credential
from worker.cli.output.errors import CommandError
from worker.cli.plane.credential import with_auth_url

DEEP = "more than 100 levels"


def chain(value, count):
    """Returns a mapping in which each entry is `value`, with `*` as an alias of the previous entry."""
    return "a0: &a0 {x: y}\n" + "".join(f"a{n + 1}: &a{n + 1} {value.replace('*', f'*a{n}')}\n" for n in range(count))


DOCUMENTS = {
    "cycle": ("&a {items: [*a]}", "refers to itself"),
    "json": ("[" * 101 + "]" * 101, DEEP),
    "blocks": ("- " * 15_000, DEEP),
    "deep aliases": (chain("[*]", 100), DEEP),
    "lists": (chain("{items: [*, *, *, *]}", 8), "more than 100,000 values"),
    "merges": (chain("{<<: [*, *, *, *]}", 8), "more than 100,000 values"),
}


@pytest.mark.parametrize(("text", "fault"), DOCUMENTS.values(), ids=DOCUMENTS)
def test_every_reader_names_the_exceeded_limit(text, fault):
    assert fault in CliRunner().invoke(main, "wait -n a -f -", input=text).stderr
    assert fault in logins._describe_spec_mismatch(ControlPlane.model_validate({"metadata": {"name": "cp"}}), text)
    with pytest.raises(kubeconfig.BadKubeconfig, match=fault):
        kubeconfig.parse(text.encode(), "the kubeconfig")
    with pytest.raises(CommandError, match=fault):
        config._parse_file("clouds.yaml", text.encode())
    with pytest.raises(CommandError, match=fault):
        stored_credential._entry({"clouds.yaml": text.encode()}, "admin")
    with pytest.raises(CommandError, match=fault):
        with_auth_url(text, "admin", "https://keystone.example.com")


def test_json_beyond_the_recursion_limit_is_rejected():
    with pytest.raises(CommandError, match=DEEP):
        config._parse_file("clouds.json", b"[" * 100_000)


def test_documents_within_the_limits_are_read():
    text = "[" * 100 + "]" * 100
    assert yaml.load(text, LimitedLoader) == json.loads(text, cls=LimitedDecoder)
    assert yaml.load(chain("{<<: *}", 5), LimitedLoader)["a5"] == {"x": "y"}


def test_aliases_of_one_list_item_are_read_once(tmp_path):
    (tmp_path / "list").write_text(
        "items: [&a {apiVersion: c5c3.io/v1alpha1, kind: KeystoneUser, metadata: {name: b}}, *a]"
    )
    assert len(main.commands["wait"].make_context("wait", ["-na", f"-f{tmp_path}/list"]).params["named"]) == 1
