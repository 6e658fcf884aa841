"""`plane init` keeps the certificates of a bundle that real TLS servers need, and the URLs that they verify."""

import ssl
import threading
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
import requests.certs
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from activities.api.kubernetes.kinds import KORC_SERVICE
from activities.api.planes.controlplane import parse_plane_without_entries
from activities.api.steps.decision import parse_child
from deploy.local.authority import LOCAL_NAMES, authority, issue
from tests.support.command_line import closed_port
from worker.cli.keystone.ca_bundle import check, is_public, read_needed_certificates, read_whole_bundle
from worker.cli.output.errors import CommandError
from worker.cli.plane.quota_endpoints import for_new_plane

TRUST_STORE = Path(requests.certs.where()).read_text()


@contextmanager
def server(folder, issuer, *also_sent):
    """The address of a server whose certificate is from `issuer`."""
    leaf = issue(issuer, folder, f"server-of-{issuer.certificate.stem}", LOCAL_NAMES)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(bundle(folder / "chain.pem", leaf, *also_sent), leaf.key)
    with HTTPServer(("127.0.0.1", 0), BaseHTTPRequestHandler) as http:
        http.socket = context.wrap_socket(http.socket, server_side=True)
        threading.Thread(target=http.serve_forever, args=(0.01,)).start()
        try:
            yield f"https://127.0.0.1:{http.server_port}/v3"
        finally:
            http.shutdown()


def pem(*pairs):
    return "".join(pair.certificate.read_text() for pair in pairs)


def bundle(path, *pairs, beside=""):
    path.write_text(beside + pem(*pairs))
    return str(path)


def intermediate(folder, root):
    """An authority that `root` has signed."""
    pair = authority(folder, "intermediate")
    own, parent = (x509.load_pem_x509_certificate(each.certificate.read_bytes()) for each in (pair, root))
    key = serialization.load_pem_private_key(root.key.read_bytes(), None)
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(
        parent.subject, own.subject, own.public_key(), 2, now - timedelta(days=1), now + timedelta(days=1)
    )
    for extension in own.extensions:
        if not isinstance(extension.value, x509.AuthorityKeyIdentifier):
            builder = builder.add_extension(extension.value, extension.critical)
    builder = builder.add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key()), False)
    pair.certificate.write_bytes(builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM))
    return pair


def test_only_the_roots_needed_for_login_and_catalog_are_kept(tmp_path):
    inner, outer = authority(tmp_path, "inner"), authority(tmp_path, "outer")
    path = bundle(tmp_path / "bundle.pem", outer, inner, beside=TRUST_STORE)
    with server(tmp_path, inner) as login, server(tmp_path, outer) as catalog:
        assert read_needed_certificates(path, login, login).pem == pem(inner)
        assert read_needed_certificates(path, login, catalog).pem == pem(inner, outer)


def test_an_intermediate_is_kept_only_if_the_server_does_not_send_it(tmp_path):
    root = authority(tmp_path, "root")
    middle = intermediate(tmp_path, root)
    path = bundle(tmp_path / "bundle.pem", root, middle)
    with server(tmp_path, middle) as url:
        assert read_needed_certificates(path, url, url).pem == pem(middle, root)
    with server(tmp_path, middle, middle) as url:
        assert read_needed_certificates(path, url, url).pem == pem(root)


def test_small_bundle_is_kept_whole_if_the_catalogs_address_is_unreachable(tmp_path, capsys):
    inner, outer = authority(tmp_path, "inner"), authority(tmp_path, "outer")
    small = bundle(tmp_path / "small.pem", inner, outer)
    large = bundle(tmp_path / "large.pem", inner, outer, beside=TRUST_STORE)
    with server(tmp_path, inner) as login, closed_port() as address:
        assert read_needed_certificates(small, login, f"https://{address}").pem == pem(inner, outer)
        assert read_needed_certificates(large, login, f"https://{address}").pem == pem(inner)
    assert capsys.readouterr().err.count(address) == 2
    with pytest.raises(CommandError, match="at most 128 KiB"):
        read_whole_bundle(large)


def test_bundle_with_a_private_root_does_not_count_as_public(tmp_path):
    public = ssl.DER_cert_to_PEM_cert(
        ssl.create_default_context(cafile=requests.certs.where()).get_ca_certs(binary_form=True)[0]
    )
    assert is_public(public)
    assert not is_public(public + pem(authority(tmp_path, "private")))


@pytest.mark.parametrize(("line_end", "encoding"), [("\r", "ascii"), ("\r\n", "utf-8-sig"), ("\r\n", "utf-16")])
def test_bundle_is_used_with_any_line_end_and_byte_order_mark(tmp_path, line_end, encoding):
    root, path = authority(tmp_path, "root"), tmp_path / "bundle.pem"
    path.write_bytes(pem(root).replace("\n", line_end).encode(encoding))
    check(str(path))
    with server(tmp_path, root) as url:
        assert read_needed_certificates(str(path), url, url).pem == read_whole_bundle(str(path)).pem == pem(root)


def catalog_of(**urls):
    endpoint = {"region_id": "RegionOne", "interface": "public"}
    return [
        {"id": type_, "type": type_, "name": type_, "endpoints": [{**endpoint, "url": url}]}
        for type_, url in urls.items()
    ]


def new_plane(**urls):
    keystone = {
        "mode": "External",
        "external": {"authURL": "https://keystone.example.com/v3", "endpointType": "public"},
    }
    spec = {"region": "RegionOne", "services": {"keystone": keystone}, "quotaEndpoints": urls}
    return parse_plane_without_entries({"metadata": {"name": "mine", "namespace": "my-cloud"}, "spec": spec})


def test_new_plane_gets_only_urls_that_are_verified_and_no_tenants(tmp_path, capsys):
    root, other = authority(tmp_path, "root"), authority(tmp_path, "other")
    meta = {"name": "x-catalogentry-service", "namespace": "my-cloud"}
    tenants = parse_child(KORC_SERVICE, {"metadata": meta, "status": {"id": "compute"}})
    with server(tmp_path, root) as url, server(tmp_path, other) as unverified:
        catalog = catalog_of(compute=url, volumev3=f"{url}/0123abcd", network=url)
        assert for_new_plane(new_plane(network="http://kept"), catalog, [], pem(root)) == {
            "compute": url,
            "volume": url,
        }
        assert "sends the admin's token to" in capsys.readouterr().err
        assert for_new_plane(new_plane(), catalog, "it is unreachable", pem(root)) == {}
        unsafe = catalog_of(compute=url, volumev3=unverified, network="http://neutron.example.com")
        assert for_new_plane(new_plane(), unsafe, [tenants], pem(root)) == {}
    warnings = " ".join(capsys.readouterr().err.split())
    assert all(cause in warnings for cause in ("cannot confirm", "KeystoneCatalogEntry", "not verify", "without TLS"))
