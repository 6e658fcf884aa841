"""What `install` and `new` print."""

import re

import pytest
import yaml
from click.testing import CliRunner

from activities.api.orders.requests import DELETION_PROTECTION
from deploy.local.demo.placement import NEW_SERVICE
from deploy.local.parts.crds import load
from tests import ROOT
from tests.support.deploy.helm import PRODUCT
from tests.support.pages import commands_under
from worker.cli.__main__ import main
from worker.cli.manifests import printing
from worker.cli.manifests.service import settings_for

TEAM = "new team books --plane my-cloud/mine"
WITHOUT_URL = "new service glance --type image --plane my-cloud/mine"
SERVICE = f"{WITHOUT_URL} --url https://image.example.com"
HEAT = "new service heat -n books --type orchestration --plane my-cloud/mine --url https://heat.example.com"
(PLANES,) = load(ROOT / "deploy/crds/upstream/controlplanes.yaml")


@pytest.fixture(autouse=True)
def cluster(monkeypatch):
    """The cluster's objects by name."""
    objects = {"books": {}}
    monkeypatch.setattr(printing, "read", lambda kind, namespace, name, *_: objects.get(name))
    return objects


def printed(words):
    result = CliRunner().invoke(main, words)
    assert result.exit_code == 0, result.output
    return by_name(yaml.safe_load_all(result.stdout)), result.stderr


def by_name(objects):
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in objects}


def content(manifest):
    return manifest["metadata"].get("namespace"), {key: value for key, value in manifest.items() if key != "metadata"}


def test_install_prints_the_charts_definitions_rights_and_policies(helm):
    objects, warnings = printed("install --serve my-cloud,other --serve my-cloud")
    chart = by_name(
        helm.render(
            PRODUCT, {"image": {"repository": "example/c5c3-orders"}, "planes": {"serve": ["my-cloud", "other"]}}
        )
    )

    of_pods = {"Deployment", "Job", "NetworkPolicy", "PodDisruptionBudget", "Service"}
    assert {name.partition("/")[0] for name in chart.keys() - objects.keys()} <= of_pods
    assert objects.keys() - chart.keys() == {f"Namespace/{name}" for name in ("c5c3-system", "my-cloud", "other")}
    for name in objects.keys() & chart.keys():
        assert content(objects[name]) == content(chart[name]), name
    assert warnings == ""


def test_install_leaves_out_a_definition_of_planes_only_if_the_cluster_has_a_foreign_one(cluster):
    name = "CustomResourceDefinition/controlplanes.c5c3.io"
    cluster["controlplanes.c5c3.io"] = PLANES
    assert name in printed("install --serve my-cloud")[0]

    schema = {"openAPIV3Schema": {"description": "ControlPlane is the Schema for the controlplanes API."}}
    cluster["controlplanes.c5c3.io"] = {"spec": {"versions": [{"schema": schema}]}}
    objects, warnings = printed("install --serve my-cloud")
    assert (name in objects, "already has the one from CobaltCore" in warnings) == (False, True)


def test_install_puts_the_products_objects_into_the_given_namespace():
    objects, _ = printed("install --serve my-cloud --operator-namespace orders")
    assert "Namespace/orders" in objects
    assert "c5c3-system" not in str([each for name, each in objects.items() if "Definition" not in name])


def test_team_has_a_retained_project_a_user_with_its_role_and_a_credential():
    objects, warnings = printed(TEAM)
    assert list(objects) == [
        "KeystoneProject/books",
        "KeystoneUser/books-owner",
        "KeystoneRoleAssignment/books-owner-member",
        "KeystoneApplicationCredential/books",
    ]
    assert objects["KeystoneProject/books"]["spec"]["deletionPolicy"] == "Retain"
    assert ({each["metadata"]["namespace"] for each in objects.values()}, warnings) == ({"books"}, "")


@pytest.mark.parametrize(("given", "policy"), [("Delete", "Delete"), ("delete", "Delete"), ("Retain", "Retain")])
def test_deletion_policy_changes_only_the_teams_project(given, policy):
    expected, _ = printed(TEAM)
    expected["KeystoneProject/books"]["spec"]["deletionPolicy"] = policy
    assert printed(f"{TEAM} --deletion-policy {given}") == (expected, "")


def test_team_on_an_existing_project_keeps_keystones_names_and_gives_groups_the_roles():
    more = "--existing --project 'No' --project-domain 1e3 --role _member_,Reader --group 'Web Devs@corp'"
    objects, _ = printed(f"{TEAM} {more}")
    plane = {"controlPlaneRef": {"name": "mine", "namespace": "my-cloud"}}
    assert objects["KeystoneProject/books"]["spec"] == {
        **plane,
        "projectName": "No",
        "existing": True,
        "domainName": "1e3",
    }
    assert objects["KeystoneRoleAssignment/books-web-devs-corp-member"]["spec"] == {
        **plane,
        "group": {"name": "Web Devs", "domainName": "corp"},
        "projectRef": {"name": "books"},
        "role": "_member_",
    }
    assert objects["KeystoneRoleAssignment/books-owner-reader"]["spec"]["role"] == "Reader"


@pytest.mark.parametrize(
    ("words", "option"),
    [
        ("install", "--serve"),
        ("new team books", "--plane"),
        ("new team books --plane mine", "NAMESPACE/NAME"),
        (f"{TEAM} -n shop", "--with-namespace"),
        (f"{TEAM} --project-domain corp", "--existing"),
        (f"{TEAM} --existing --description x", "--description"),
        (f"{TEAM} --project {'p' * 65}", "--project"),
        (f"{TEAM} --existing --deletion-policy Delete", "is never deleted"),
        (f"{TEAM} --deletion-policy Keep", "--deletion-policy"),
        (f"{TEAM} --role a_b --role a.b", "--role"),
        (f"new team {'b' * 55} --plane my-cloud/mine", "shorter NAME"),
    ],
)
def test_missing_or_wrong_option_is_named(words, option):
    assert option in CliRunner().invoke(main, words).stderr


@pytest.mark.parametrize("words", [f"{TEAM} --group ops", f"{HEAT} --credential-type password --database --vhost"])
def test_protect_adds_the_annotation_to_every_order_and_changes_nothing_else(words):
    protected, warnings = printed(f"{words} --protect")
    assert warnings == ""
    for order in protected.values():
        annotations = order["metadata"].pop("annotations")
        assert annotations.pop(DELETION_PROTECTION) == "true"
        if annotations:
            order["metadata"]["annotations"] = annotations
    assert protected == printed(words)[0]


def test_protect_warns_that_a_printed_namespace_is_not_protected():
    objects, warnings = printed(f"{TEAM} --protect --with-namespace")
    assert objects["Namespace/books"]["metadata"] == {"name": "books"}
    assert "deleting namespace books also deletes protected orders" in warnings


@pytest.mark.parametrize("option", ["--env", "--deployment --image glance:31"])
def test_protect_is_accepted_but_has_no_effect_on_a_printed_workload(option):
    assert output(f"{SERVICE} {option} --protect") == output(f"{SERVICE} {option}")


def output(words):
    result = CliRunner().invoke(main, words)
    assert result.exit_code == 0, result.output
    return result.stdout


@pytest.mark.parametrize(
    "words", [TEAM, f"{TEAM} --with-namespace", SERVICE, f"{SERVICE} --deployment --image glance:31", "install"]
)
@pytest.mark.parametrize("ending", ["\n", "", "\n# More orders\n", "\n# More orders"])
def test_output_that_is_appended_to_a_file_loses_no_object(words, ending):
    first, second = "# Orders\n" + output(TEAM.replace("books", "maps")).rstrip() + ending, output(words)

    def load_all(text):
        return list(yaml.load_all(text, yaml.CSafeLoader))

    assert load_all(first + second) == load_all(first) + load_all(second)


def test_env_fragment_has_no_separator_so_that_it_can_be_pasted_into_a_pod():
    assert output(f"{SERVICE} --env").startswith("containers:\n")


def printed_pod(words):
    """Returns the container's variables by name, and the name of the Secret at each mount path."""
    pod = yaml.safe_load(CliRunner().invoke(main, f"{words} --env").stdout)
    (container,) = pod["containers"]
    secrets = {volume["name"]: volume["secret"]["secretName"] for volume in pod["volumes"]}
    variables = {each["name"]: each.get("value") or each["valueFrom"]["secretKeyRef"] for each in container["env"]}
    return variables, {mount["mountPath"]: secrets[mount["name"]] for mount in container["volumeMounts"]}


def test_sample_is_the_output_of_the_command_in_its_comment_and_of_the_demonstrations():
    lines = (ROOT / "deploy/samples/openstack-service.yaml").read_text().splitlines(keepends=True)
    command = " ".join(line.strip("# \\\n") for line in lines if line.startswith("#  "))
    sample = "".join(line for line in lines if not line.startswith("#"))
    assert CliRunner().invoke(main, command.removeprefix("c5c3-orders ")).stdout == sample
    assert CliRunner().invoke(main, [*NEW_SERVICE, "--vhost", "--url=https://placement.example.com"]).stdout == sample


def test_service_without_database_and_vhost_has_one_order_and_reads_only_its_secret():
    assert list(printed(f"{SERVICE} --with-namespace")[0]) == ["Namespace/glance", "KeystoneService/glance"]
    variables, mounts = printed_pod(SERVICE)
    sections = {name.partition("__")[0] for name in variables}
    assert sections == {"OS_KEYSTONE_AUTHTOKEN", "OS_PASTE_DEPLOY", "OS_OSLO_CONCURRENCY"}
    assert variables["OS_KEYSTONE_AUTHTOKEN__CAFILE"]["optional"] is True
    assert mounts == {"/etc/credentials/glance": "glance-credentials"}


def options_of(section, variables):
    return {name.removeprefix(f"OS_{section}__") for name in variables if name.startswith(f"OS_{section}__")}


def test_heat_with_a_password_is_a_trustee_without_a_project():
    words = f"{HEAT} --credential-type password --database --vhost"
    objects, warnings = printed(words)
    assert (objects["KeystoneService/heat"]["spec"]["account"]["credentialType"], warnings) == ("Password", "")
    variables, _ = printed_pod(words)
    login = {"AUTH_TYPE", "AUTH_URL", "USERNAME", "PASSWORD", "USER_DOMAIN_NAME"}
    assert options_of("TRUSTEE", variables) == login
    assert options_of("KEYSTONE_AUTHTOKEN", variables) > login | {"PROJECT_NAME", "PROJECT_DOMAIN_NAME"}
    assert "APPLICATION_CREDENTIAL" not in str(variables)


@pytest.mark.parametrize("option", ["", "--env"])
def test_heat_without_a_password_gets_a_warning_and_no_key_that_its_secret_lacks(option):
    result = CliRunner().invoke(main, f"{HEAT} {option}")
    assert result.exit_code == 0
    assert "--credential-type Password" in result.stderr
    assert "OS_PASSWORD" not in result.stdout


def test_database_and_vhost_default_to_the_services_plane_and_the_usual_section():
    words = f"{SERVICE} --database --vhost"
    assert [each["spec"]["controlPlaneRef"]["name"] for each in printed(words)[0].values()] == ["mine"] * 3
    assert printed_pod(words)[0]["OS_DATABASE__CONNECTION"] == {"name": "glance-db-credentials", "key": "url"}


def new_service(name, service_type, options="--database --vhost"):
    return f"new service {name} -n books --type {service_type} --plane a/b --url https://example.com {options}"


def test_nova_gets_three_schemas_each_with_its_variable_and_its_ca():
    words = new_service("nova", "compute")
    objects, warnings = printed(words)
    variables, mounts = printed_pod(words)
    assert (len(objects), warnings) == (5, "")
    for order, variable in (
        ("nova-db", "OS_DATABASE__CONNECTION"),
        ("nova-api-db", "OS_API_DATABASE__CONNECTION"),
        ("nova-cell0-db", "CELL0_URL"),
    ):
        spec = objects[f"MariaDBDatabase/{order}"]["spec"]
        assert "databaseName" not in spec
        assert variables[variable] == {"name": f"{order}-credentials", "key": "url"}
        assert mounts[spec["secret"]["caFile"].removesuffix("/ca.crt")] == f"{order}-credentials"


@pytest.mark.parametrize("alias", ["volumev3", "volume", "block-store"])
def test_alias_gets_the_settings_of_its_type_and_stays_in_the_catalog(alias):
    words = new_service("cinder", alias)
    official, _ = printed_pod(new_service("cinder", "block-storage"))
    assert printed_pod(words)[0] == official | {"OS_KEYSTONE_AUTHTOKEN__SERVICE_TYPE": alias}
    assert printed(words)[0]["KeystoneService/cinder"]["spec"]["catalog"]["serviceType"] == alias


@pytest.mark.parametrize(
    ("credential_type", "options"),
    [
        ("ApplicationCredential", {"APPLICATION_CREDENTIAL_ID", "APPLICATION_CREDENTIAL_SECRET"}),
        ("Password", {"USERNAME", "PASSWORD", "USER_DOMAIN_NAME", "PROJECT_NAME", "PROJECT_DOMAIN_NAME"}),
    ],
)
@pytest.mark.parametrize(("type_", "section"), [("compute", "PLACEMENT"), ("volumev3", "GLANCE"), ("network", "NOVA")])
def test_client_section_has_the_account_its_ca_and_its_region(type_, section, credential_type, options):
    variables, _ = printed_pod(new_service("api", type_, f"--credential-type {credential_type}"))
    assert options_of(section, variables) == options | {"AUTH_TYPE", "AUTH_URL", "CAFILE", "REGION_NAME"}


@pytest.mark.parametrize(
    ("type_", "options", "missing"),
    [
        ("compute", "", ["--database", "--vhost"]),
        ("volumev3", "--database", ["--vhost"]),
        ("network", "--vhost", ["--database"]),
        ("key-manager", "--database", []),
        ("my-own", "", []),
    ],
)
def test_service_gets_a_warning_for_each_option_that_it_cannot_run_without(type_, options, missing):
    assert re.findall(r"Add (--\w+)", printed(new_service("api", type_, options))[1]) == missing


@pytest.mark.parametrize(("name", "too_long"), [("n" * 53, False), ("n" * 54, True), ("n-" + "n" * 51, True)])
def test_name_that_makes_a_schema_too_long_gets_a_warning(name, too_long):
    assert ("_cell0_db is too long" in printed(new_service(name, "compute"))[1]) is too_long


def test_cinder_gets_writable_directories_and_nova_keeps_the_one_with_its_disks():
    cinder, _ = printed_pod(new_service("cinder", "volumev3"))
    assert cinder["OS_DEFAULT__STATE_PATH"] == cinder["OS_OSLO_CONCURRENCY__LOCK_PATH"] == "/tmp"
    assert "OS_DEFAULT__STATE_PATH" not in printed_pod(new_service("nova", "compute"))[0]


@pytest.mark.parametrize(
    ("url", "host_href"),
    [
        ("http://barbican.books.svc:9311", "http://barbican.books.svc:9311"),
        ("https://example.com/key-manager/", "https://example.com/key-manager"),
        ("https://example.com/v1", "https://example.com"),
        ("https://example.com/v1keys/v1/$(project_id)s", "https://example.com/v1keys"),
        ("http://v1", "http://v1"),
    ],
)
def test_barbican_gets_its_url_without_the_api_version(url, host_href):
    variables, _ = printed_pod(f"new service keys --type key-manager --plane a/b --url '{url}'")
    assert variables["OS_DEFAULT__HOST_HREF"] == host_href


def test_manual_shows_the_scripts_that_the_service_tests_run():
    page, nova = ROOT / "docs/how-to/openstack-services.md", settings_for("compute")
    shown = [tuple(text.replace("\\\n  ", "").splitlines()) for text in commands_under(page, "Nova")]
    assert shown == [nova.migrate, nova.before_start]
    for type_ in ("placement", "image", "key-manager", "block-storage", "network"):
        (command,) = settings_for(type_).migrate
        assert f"`{command}`" in page.read_text()


def test_each_ca_file_is_in_the_folder_where_its_secret_is_mounted():
    words = f"{SERVICE} --database --vhost --mount-path '/my #keys/'"
    objects, _ = printed(words)
    variables, mounts = printed_pod(words)
    assert mounts == {f"/my #keys/{name}": f"{name}-credentials" for name in ("glance", "glance-db", "glance-bus")}
    assert objects["KeystoneService/glance"]["spec"]["secret"]["caFile"] == "/my #keys/glance/cacert"
    assert objects["MariaDBDatabase/glance-db"]["spec"]["secret"]["caFile"] == "/my #keys/glance-db/ca.crt"
    assert variables["OS_OSLO_MESSAGING_RABBIT__SSL_CA_FILE"] == "/my #keys/glance-bus/ca.crt"


@pytest.mark.parametrize(
    ("given", "url"),
    [
        (" https://image.example.com/\r\n", "https://image.example.com/"),
        ("http://[2001:db8::1]:9292", "http://[2001:db8::1]:9292"),
        ("http://controller:8776/v3/%(project_id)s", "http://controller:8776/v3/$(project_id)s"),
    ],
)
def test_url_is_printed_in_the_form_that_the_definition_admits(given, url):
    objects, _ = printed(f"{WITHOUT_URL} --url '{given}'")
    assert objects["KeystoneService/glance"]["spec"]["catalog"]["endpoints"] == [{"interface": "public", "url": url}]


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        (f"{SERVICE} --type identity", "Keystone's own"),
        (f"{SERVICE} --type Image", "lowercase"),
        (f"{WITHOUT_URL} --url image.example.com", "http[s]://HOST"),
        (f"{WITHOUT_URL} --url http://", "http[s]://HOST"),
        (f"{WITHOUT_URL} --url https://me:hunter2@example.com", "without spaces or credentials"),
        (f"{WITHOUT_URL} --url https://example.com:92920", "65535"),
        (f"{WITHOUT_URL} --url https://example.com/a%20b", "escapes"),
        (f"{WITHOUT_URL} --url https://example.com/$(project)s", "placeholders"),
        (f"{WITHOUT_URL} --url https://example.com/{'a' * 206}", "225"),
        (f"{WITHOUT_URL} --url https://example.com/{{project_id}}", "placeholders"),
        (rf"{WITHOUT_URL} --url 'https://example.com/$\(project_id\)s'", "backslashes"),
        (f"{SERVICE} --url http://internal.example.com", "--url once"),
        (f"{SERVICE} --mount-path secrets", "absolute"),
        (f"{SERVICE} --mount-path /home/$USER", "variable"),
        (f"{SERVICE} --infrastructure-plane openstack/cp", "--database or --vhost"),
        (SERVICE.replace("glance", "g" * 57), "56 characters"),
    ],
)
def test_wrong_option_of_a_service_prints_its_cause_and_no_order(words, cause):
    result = CliRunner().invoke(main, words)
    assert (result.exit_code, result.stdout) == (2, "")
    assert cause in result.stderr
    assert "hunter2" not in result.stderr


def test_argo_cd_prunes_a_teams_user_and_project_last_but_not_its_roles():
    objects, _ = printed(f"{TEAM} --group people")
    last = {name for name, body in objects.items() if "PruneLast=true" in str(body["metadata"].get("annotations"))}
    assert last == {"KeystoneProject/books", "KeystoneUser/books-owner"}
