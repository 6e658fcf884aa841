"""Kubeconfigs and registrations are understood as people write them, or refused with the field's name."""

import base64
import json
import ssl
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from cryptography.hazmat.primitives import serialization

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.clients.errors import ClusterError
from activities.clients.kube import kubeconfig, transport
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import (
    BadKubeconfig,
    connect_management,
    connect_target,
    kubeconfig_of,
    namespaces_of,
    placed_namespaces_of,
    previous_names_of,
)
from deploy.local.authority import authority
from tests.support.encodings import SAVED
from tests.support.fakes import scripted_apiserver as scripted
from tests.support.fakes.scripted_openbao import ScriptedOpenBao, serving
from tests.support.kubeconfigs import TOKEN, config, encoded, logs_in, target
from watcher.settings import WatcherSettings
from watcher.uninstall import orders_left


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ScriptedOpenBao]:
    """An HTTPS server that requires a client certificate."""
    with serving(tmp_path_factory.mktemp("server")) as made:
        made.answer("GET /version", 200, {"gitVersion": "v1"})
        yield made


def secret(name: str = "edge", **data: bytes) -> Object:
    return {"metadata": {"name": name}, "data": {key: encoded(value) for key, value in data.items()}}


@pytest.mark.parametrize("form", SAVED)
async def test_kubeconfig_and_its_files_work_however_an_editor_saved_them(
    server: ScriptedOpenBao, form: str, tmp_path: Path
) -> None:
    save = SAVED[form]
    files = {name: save(pem.decode()) for name, pem in server.pair.items()}
    ca, certificate, key = (base64.encodebytes(each).decode() for each in files.values())
    user = {"client-certificate-data": certificate, "client-key-data": key, "token": f"{TOKEN}\n"}
    content = config(server, {"certificate-authority-data": ca}, user)
    await logs_in(server, await connect_target("edge", save(yaml.safe_dump(content))))

    content["clusters"][0]["cluster"] = {"server": server.bao.server, "certificate-authority": "ca.crt"}
    content["users"][0]["user"] = {"client-certificate": "tls.crt", "client-key": "tls.key", "tokenFile": "token"}
    for name, data in {**files, "token": save(f"{TOKEN}\n"), "config": save(yaml.safe_dump(content))}.items():
        (tmp_path / name).write_bytes(data)
    await logs_in(server, await connect_management(tmp_path / "config"))


async def test_fields_without_effect_are_ignored(server: ScriptedOpenBao, tmp_path: Path) -> None:
    cluster = {"extensions": [{"name": "cluster_info", "extension": {}}], "server": f" 127.0.0.1:{server.port}/\n"}
    content = config(server, cluster, {"exec": None, "as-user-extra": {}, "as": "deployer"}) | {"current-context": ""}
    content["users"].append({"name": "unused", "user": {"exec": {"command": "touch", "args": [f"{tmp_path}/ran"]}}})
    await logs_in(server, await target(content))
    assert server.asked[-1].headers["Impersonate-User"] == "deployer"
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize(
    ("cluster", "user", "words"),
    [
        *(({}, {key: "x"}, f"uses {key}:") for key in ("exec", "auth-provider", "tokenFile", "client-key")),
        *(({key: "x"}, {}, f"uses {key}:") for key in ("certificate-authority", "proxy-url")),
        ({"server": "https://<server>:6443"}, {}, "server 'https://<server>:6443' is not an address"),
        ({"server": "https://localhost:port"}, {}, "server 'https://localhost:port' is not an address"),
        ({"server": None}, {}, "server '' is not an address"),
        ({"server": f"https://me:{TOKEN}@localhost"}, {}, "server contains credentials"),
        ({"certificate-authority-data": "DATA+OMITTED"}, {}, "certificate-authority-data is not in PEM format"),
        ({}, {"client-key-data": "$KEY"}, "client-key-data is not base64"),
        ({}, {"client-key-data": None}, "are not a valid key pair"),
        ({}, {"token": f"{TOKEN}\nmore"}, "token has more than one line"),
        ({}, {"token": f"“{TOKEN}”"}, "token has a character that is not printable ASCII"),
        ({}, {"token": [TOKEN]}, "token is not a string"),
    ],
)
async def test_unusable_kubeconfig_field_is_named_in_the_error_without_leaking_the_token(
    server: ScriptedOpenBao, cluster: Object, user: Object, words: str
) -> None:
    with pytest.raises(BadKubeconfig, match="the kubeconfig of cluster edge") as refused:
        await target(config(server, cluster, user))
    assert words in str(refused.value)
    assert TOKEN not in str(refused.value)


@pytest.mark.parametrize(
    ("content", "words"),
    [
        ("", "it is empty"),
        (f"users:\n\ttoken: {TOKEN}", "it is not valid YAML: line 2 has a tab. Replace it with spaces"),
        ("```\nusers: []\n```", "it is not valid YAML: line 1 is a Markdown code fence. Remove it"),
        (f"users:\n token: @{TOKEN}", "it is not valid YAML (line 2, column 9)"),
        ("created: 2026-13-45", "it is not valid YAML"),
        (encoded(b"apiVersion: v1\n"), "it is still base64-encoded; decode it"),
        ("users: 7", "'users' is not a list of entries with 'name' and 'user'"),
        ("contexts: [{name: a}, {name: 2}]", "it has no current context (its contexts: 2, a)"),
        ("contexts: [{name: a}]\ncurrent-context: b", "it has no context 'b' (its contexts: a)"),
    ],
)
async def test_an_unusable_file_is_explained(content: str, words: str) -> None:
    with pytest.raises(BadKubeconfig) as refused:
        await connect_target("edge", content.encode())
    assert str(refused.value).partition(": ")[2] == words


async def test_a_key_with_a_passphrase_is_refused_without_a_prompt(server: ScriptedOpenBao) -> None:
    key = serialization.load_pem_private_key(server.pair["tls.key"], None).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.BestAvailableEncryption(b"x")
    )
    with pytest.raises(BadKubeconfig, match="client-key-data is protected by a passphrase"):
        await target(config(server, user={"client-key-data": encoded(key)}))


async def test_the_server_is_verified_as_by_kubectl(server: ScriptedOpenBao, tmp_path: Path) -> None:
    context = kubeconfig.target_transport("edge", json.dumps(config(server)).encode()).tls
    assert context is not None
    assert not context.verify_flags & ssl.VERIFY_X509_STRICT
    other = {"certificate-authority-data": encoded(authority(tmp_path, "other").certificate.read_bytes())}
    for wrong in (other, {**other, "insecure-skip-tls-verify": "false"}, {"tls-server-name": "other.test"}):
        with pytest.raises(ClusterError, match="certificate verification failed"):
            await logs_in(server, await target(config(server, wrong)))
    await logs_in(server, await target(config(server, {**other, "insecure-skip-tls-verify": True})))


async def test_id_token_of_an_auth_provider_is_used(server: ScriptedOpenBao, tmp_path: Path) -> None:
    oidc = {"auth-provider": {"name": "oidc", "config": {"id-token": "a.e30.c"}}}
    (tmp_path / "config").write_text(json.dumps(config(server, user=oidc)))
    await logs_in(server, await connect_management(tmp_path / "config"), "a.e30.c")


async def test_pods_token_file_is_reread_and_the_old_token_is_kept_if_the_file_is_empty(
    server: ScriptedOpenBao, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(kubeconfig, "SERVICE_ACCOUNT", tmp_path)
    monkeypatch.setattr(transport, "RELOAD_SECONDS", 0)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", str(server.port))
    (tmp_path / "ca.crt").write_bytes(server.pair["ca.crt"])
    for replaced, sent in (("second\n", "second"), ("", "first")):
        (tmp_path / "token").write_text("first")
        pod = kubeconfig.in_cluster_transport()
        assert pod.tls is not None
        pod.tls.load_cert_chain(server.client.certificate, server.client.key)
        (tmp_path / "token").write_text(replaced)
        await logs_in(server, Cluster("", pod), sent)


@pytest.mark.parametrize("text", ["b,a\n", "a , b,a\n", "a\nb\n", "a,\nb,\n"])
def test_namespace_lists_of_a_cluster_registration_work_however_an_editor_saved_them(text: str) -> None:
    assert namespaces_of(secret(kubeconfig=b"")) is None
    for save in SAVED.values():
        both = secret(namespaces=save("openstack\n"), assignedNamespaces=save(text))
        assert (namespaces_of(both), placed_namespaces_of(both)) == (["a", "b", "openstack"], ["openstack"])


@pytest.mark.parametrize("text", ["b.eu,a\n", "a , b.eu,a\n", "a\nb.eu\n", "a,\nedge,\nb.eu,\n"])
def test_previous_names_of_a_cluster_registration_work_however_an_editor_saved_them(text: str) -> None:
    assert previous_names_of(secret(kubeconfig=b"")) == []
    for save in SAVED.values():
        assert previous_names_of(secret("edge", previousNames=save(text))) == ["a", "b.eu"]


@pytest.mark.parametrize(
    ("lists", "words"),
    [
        ({"previousNames": b"\n"}, "previousNames key present but empty; list the clusters"),
        *(
            ({key: b"a"}, f"its key {key!r} has no effect; rename it to previousNames")
            for key in ("previousName", "previous-names", "previous_names.txt", "PreviousNames")
        ),
        *(
            ({"previousNames": entry.encode()}, "is not a cluster name")
            for entry in ("Edge", "a b", "a;b", "a,,b", "*", "[a]", '"a"', "team@edge", "a" * 254)
        ),
        ({"namespaces": b""}, "namespaces key present but empty"),
        ({"namespaces": b"a", "assignedNamespaces": b" \n"}, "assignedNamespaces key present but empty"),
        ({"assignedNamespaces": b"a"}, "assignedNamespaces without namespaces"),
        ({"namespaces": b"a,b", "assignedNamespaces": b"b"}, "'b' is under both namespaces and assignedNamespaces"),
        ({"namespaces": b"\xb5\xe6"}, "namespaces is not UTF-8 text"),
        ({"Namespace": b"a"}, "its key 'Namespace' has no effect; rename it to namespaces"),
        ({"namespaces": b"a", "assigned-namespaces": b"b"}, "rename it to assignedNamespaces"),
        *(
            ({"namespaces": f"a,{entry},c".encode()}, f"namespaces entry {entry!r} is not a namespace name")
            for entry in ("", "Team-B", "b;c", "b c", "*", "b/c", "b" * 64)
        ),
    ],
)
@pytest.mark.row("U29")
def test_invalid_namespace_list_refuses_the_cluster_registration(lists: dict[str, bytes], words: str) -> None:
    with pytest.raises(BadKubeconfig, match="cluster edge") as refused:
        kubeconfig_of(secret("edge", kubeconfig=b"{}", **lists))
    assert words in str(refused.value)


async def test_credentialrotation_object_does_not_block_an_uninstall(server: ScriptedOpenBao, tmp_path: Path) -> None:
    async with scripted.serving() as (home, _):
        for plural in ("credentialrotations", "keystoneprojects"):
            home.of(plural).objects = [{"metadata": {"namespace": "team-a", "name": "one"}}]
        (tmp_path / "config").write_text(json.dumps(config(server, {"server": home.url}, {"token": "t"})))
        obstacles = await orders_left(WatcherSettings(kubeconfig=tmp_path / "config"))
    assert [obstacle.split()[0] for obstacle in obstacles] == ["KeystoneProject"]


async def test_bad_registrations_do_not_hide_orders_from_the_uninstall_guard(
    server: ScriptedOpenBao, tmp_path: Path
) -> None:
    def at(url: str) -> bytes:
        return json.dumps(config(server, {"server": url}, {"token": "t\n"})).encode()

    url, version = server.bao.server, {"resourceVersion": "1"}
    order = {"metadata": {"namespace": "team-a", "name": "one", "uid": "1", **version}}
    server.answer(f"GET {KEYSTONE_PROJECT.path('team-a')}?limit=500", 200, {"metadata": version, "items": [order]})
    server.answer("GET /portal/version", 200, b"<html>")
    async with scripted.serving() as (home, _):
        home.of("secrets").objects = [
            secret("emptied", kubeconfig=at(url), namespaces=b""),
            secret("misnamed", config=at(url)),
            secret("portal", kubeconfig=at(f"{url}/portal")),
            secret("elsewhere", kubeconfig=at(f"{url}/elsewhere")),
            secret("good", kubeconfig=at(url), namespaces=b"openstack", assignedNamespaces=b"team-a"),
        ]
        (tmp_path / "config").write_bytes(at(home.url))
        found = await orders_left(WatcherSettings(kubeconfig=tmp_path / "config"))
    expected = ("but empty", "its keys: config", "200 Unreadable", "404 Unreadable", "team-a/one on cluster good")
    for words, obstacle in zip(expected, found, strict=True):
        assert words in obstacle
