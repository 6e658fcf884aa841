"""The formats of `spec.secret` give their readers the same text, whatever it contains."""

from hypothesis import example, given
from hypothesis import strategies as st
from sqlalchemy import make_url

from activities.api.kubernetes.address import Address
from activities.api.kubernetes.secret import LoginSecretSpec
from activities.keystone.logins import clouds
from activities.kinds.mariadbdatabase import delivery
from tests.support.decisions.databases import ordered
from tests.support.gcfg import gcfg

ODD = "a \"b\" 'c' $d #e ;f \\g %h @i:/j? ü"
TEXTS = st.text(st.characters(exclude_categories=("Cs", "Cc"), include_characters="\n\t"), min_size=1)
CLOUD = clouds.Cloud(name="mine", auth_url="https://keystone.example.org/v3", region="West", interface="public")
BOTH = LoginSecretSpec(formats=("Env", "CloudConf"))


@given(TEXTS)
@example(ODD)
def test_password_login_round_trips_through_cloud_conf_and_env_formats(text):
    keys = clouds.additional_secret_values(CLOUD, clouds.password_login(CLOUD, text, text, text, text), BOTH, "")
    options = ("username", "password", "user-domain-name", "tenant-name", "tenant-domain-name")
    assert gcfg(keys.pop("cloud.conf")) == {
        **dict.fromkeys(options, text),
        **{"auth-url": CLOUD.auth_url, "region": "West", "os-endpoint-type": "public"},
    }
    variables = ("OS_USERNAME", "OS_PASSWORD", "OS_USER_DOMAIN_NAME", "OS_PROJECT_NAME", "OS_PROJECT_DOMAIN_NAME")
    assert keys == {
        **dict.fromkeys(variables, text),
        **{"OS_AUTH_URL": CLOUD.auth_url, "OS_REGION_NAME": "West", "OS_INTERFACE": "public"},
        **{"OS_AUTH_TYPE": "password", "OS_IDENTITY_API_VERSION": "3"},
    }


def test_an_application_credential_names_the_ca_where_cloud_provider_openstack_mounts_it():
    keys = clouds.additional_secret_values(CLOUD, clouds.credential_login(CLOUD, "id", ODD), BOTH, "the CA")
    options = gcfg(keys["cloud.conf"])
    assert (options["application-credential-id"], options["application-credential-secret"]) == ("id", ODD)
    assert (options["ca-file"], keys["cacert"]) == ("/etc/config/cacert", "the CA")
    assert (keys["OS_AUTH_TYPE"], "OS_CACERT" in keys) == ("v3applicationcredential", False)


@given(TEXTS)
@example(ODD)
def test_sqlalchemy_reads_the_database_url(text):
    order, address = (
        ordered(secret={"formats": ["URL"], "caFile": "/etc/my ca&/ca.crt"}),
        Address(host="::1", port=3307),
    )
    url = make_url(delivery.url(order, address, text.encode(), text.encode(), tls=True))
    assert (url.username, url.password, url.host, url.port) == (text, text, "::1", 3307)
    assert (url.database, url.query["ssl_ca"]) == (order.schema_name, "/etc/my ca&/ca.crt")
