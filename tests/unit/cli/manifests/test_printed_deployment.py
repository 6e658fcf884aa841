"""What `new service --deployment` prints. tests/pods runs it."""

import pytest
import yaml
from click.testing import CliRunner

from tests.support.stack import images
from worker.cli.__main__ import main

NOVA = "nova --type compute --url https://compute.example.com --database --vhost"
DEPLOYMENT = "--deployment --image example/api:1"


def run(words):
    return CliRunner().invoke(main, f"new service -n books --plane my-cloud/mine {words}")


def printed(words):
    result = run(f"{DEPLOYMENT} {words}")
    assert result.exit_code == 0, result.output
    return {each["kind"]: each for each in yaml.safe_load_all(result.stdout)}


def pod(workload):
    return workload["spec"]["template"]["spec"]


def test_every_container_has_the_settings_of_env():
    objects, settings = printed(NOVA), yaml.safe_load(run(f"{NOVA} --env").stdout)
    api, job = pod(objects["Deployment"]), pod(objects["Job"])
    assert api["volumes"] == job["volumes"] == settings["volumes"]
    for container in (*api["containers"], *api["initContainers"], *job["containers"]):
        assert (settings["containers"][0] | {"name": container["name"]}).items() <= container.items()
    assert not api["initContainers"][0].keys() & {"readinessProbe", "lifecycle"}, "the API server would reject them"
    assert "update_cell" in api["initContainers"][0]["command"][-1]


def test_reloader_and_the_service_select_the_deployment_but_not_the_job():
    objects = printed(NOVA)
    selector = objects["Service"]["spec"]["selector"].items()
    assert selector <= objects["Deployment"]["spec"]["template"]["metadata"]["labels"].items()
    assert not selector <= objects["Job"]["spec"]["template"]["metadata"]["labels"].items()
    assert objects["Deployment"]["metadata"]["annotations"] == {"secret.reloader.stakater.com/auto": "true"}
    assert "annotations" not in objects["Job"]["metadata"]


def test_job_gets_another_valid_name_only_if_its_pod_changes():
    def name(options):
        return printed(f"{'a' * 50} --type image --url https://a --database {options}")["Job"]["metadata"]["name"]

    assert name("") == name("--replicas 0 --command serve") != name("--image example/api:2")
    assert len(name("")) <= 63


@pytest.mark.parametrize(
    ("options", "container", "service"),
    [
        ("--type image --url https://image.example.com:8443", 9292, 9292),
        ("--type image --url http://api.books.svc.cluster.local:8080/v2", 8080, 8080),
        ("--type image --url http://api.books", 9292, 80),
        ("--type image --url http://api.books.svc:80", 9292, 80),
        ("--type image --url http://api.books.svc:9292 --port 8000", 8000, 9292),
        ("--type image --url http://api.books.example.com:81", 9292, 9292),
        ("--type dns --url https://dns.example.com:9001", 9001, 9001),
    ],
)
def test_catalog_url_reaches_the_containers_port(options, container, service):
    objects = printed(f"api {options}")
    assert pod(objects["Deployment"])["containers"][0]["ports"] == [{"name": "http", "containerPort": container}]
    assert objects["Service"]["spec"]["ports"] == [{"name": "http", "port": service, "targetPort": "http"}]


@pytest.mark.parametrize(
    ("type_", "probe", "min_ready_seconds"),
    [
        *((type_, "httpGet", 0) for type_ in ("placement", "compute", "network")),
        *((type_, "tcpSocket", 30) for type_ in ("image", "key-manager", "volumev3", "orchestration")),
    ],
)
def test_service_that_answers_300_gets_a_tcp_probe_and_time_to_load(type_, probe, min_ready_seconds):
    deployment = printed(f"api --type {type_} --url https://a")["Deployment"]
    assert probe in pod(deployment)["containers"][0]["readinessProbe"]
    assert deployment["spec"]["minReadySeconds"] == min_ready_seconds


def test_glance_gets_no_volume_for_its_images():
    objects = printed("api --type image --url https://a --database")
    assert objects.keys() == {"Deployment", "Service", "Job"}
    assert all("secret" in volume for volume in pod(objects["Deployment"])["volumes"])


@pytest.mark.parametrize(("name", "module"), [("placement", "placement.wsgi.api"), ("nova", "nova.wsgi.osapi_compute")])
def test_service_tests_run_the_manuals_command_with_their_own_module_and_address(name, module):
    assert images.recipe(name).command(":1234").startswith(f"uwsgi --module {module} --http-socket :1234 ")


def test_unknown_type_gets_a_tcp_probe_and_no_job():
    objects = printed("""api --type dns --url https://a --port 9001 --database --command 'serve \\\n "a b" 1 no'""")
    (container,) = pod(objects["Deployment"])["containers"]
    assert objects.keys() == {"Deployment", "Service"}
    assert "tcpSocket" in container["readinessProbe"]
    assert container["command"] == ["serve", "a b", "1", "no"]


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        (f"{NOVA} --deployment", "needs --image"),
        (f"{NOVA} --replicas 0", "--replicas needs --deployment"),
        (f"{NOVA} {DEPLOYMENT} --env", "either --env or --deployment"),
        (f"{NOVA} --deployment --image https://example/api", "REPOSITORY[:TAG]"),
        (f"""{NOVA} {DEPLOYMENT} --command 'a "b'""", "no closing quotation"),
        (f"api --type dns --url https://a:443 {DEPLOYMENT}", "needs --port"),
        (f"1st --type image --url https://a {DEPLOYMENT}", "start with a letter"),
    ],
)
def test_unusable_options_are_rejected_with_their_cause(words, cause):
    result = run(words)
    assert (result.exit_code, result.stdout) == (2, "")
    assert cause in " ".join(result.stderr.split())


@pytest.mark.parametrize(
    ("options", "warning"),
    [
        ("--type nova --url http://api.books.svc:8774", "Use --type compute"),
        ("--type placement --url https://api.books.svc", "offers only HTTP"),
        ("--type image --url http://api.books.svc", "needs a store outside its pods"),
    ],
)
def test_likely_mistake_gets_one_warning(options, warning):
    result = run(f"api --database {DEPLOYMENT} {options}")
    assert (result.exit_code, result.stderr.count("warning:")) == (0, 1)
    assert warning in " ".join(result.stderr.split())
