"""`python own_calls.py FUNCTION`: a call that a service makes without a tenant, through the service's own client.

It runs in the service's virtual environment. Without hypervisors and agents, no API request causes these calls.
"""

import sys
from contextlib import suppress

_EVENT = {"name": "network-changed", "server_uuid": "11111111-1111-4111-8111-111111111111"}


def _nova_context():
    from nova import config, context, objects

    objects.register_all()
    config.parse_args(["nova"])
    return context.get_admin_context()


def _ping(topic):
    """Uses the transport URL that is stored for cell1, as the API does for a server in that cell."""
    admin = _nova_context()
    import oslo_messaging
    from nova import objects, rpc

    (cell,) = [cell for cell in objects.CellMappingList.get_all(admin) if not cell.is_cell0()]
    target = oslo_messaging.Target(topic=topic, namespace="baseapi")
    client = oslo_messaging.get_rpc_client(rpc.create_transport(cell.transport_url), target)
    for _ in range(20):
        # A call is lost if the daemon has not declared its queue yet.
        with suppress(oslo_messaging.MessagingTimeout):
            return client.prepare(timeout=5).call(admin.to_dict(), "ping", arg="")["service"]
    sys.exit(f"the {topic} does not answer")


def nova_to_conductor():
    return _ping("conductor")


def nova_to_scheduler():
    return _ping("scheduler")


def nova_to_neutron():
    admin = _nova_context()
    from nova.network import neutron

    return [port["name"] for port in neutron.get_client(admin, admin=True).list_ports()["ports"]]


def nova_to_cinder():
    admin = _nova_context()
    from nova.exception import Forbidden
    from nova.volume import cinder

    try:
        return [volume["display_name"] for volume in cinder.API().get_all(admin, {"all_tenants": True})]
    except Forbidden as error:
        return error.code


def _send_event(client):
    """Nova checks its policy first, and then reports 404 for the unknown server."""
    return client.server_external_events.create([_EVENT])[0]["code"]


def _cinder_context():
    from cinder import context, objects
    from cinder.common import config

    objects.register_all()
    config.CONF([], project="cinder")
    return context.get_admin_context()


def cinder_to_nova():
    admin = _cinder_context()
    from cinder.compute import nova

    return _send_event(nova.novaclient(admin, privileged_user=True))


def _neutron_settings():
    from neutron.common import config

    config.register_common_config_options()
    config.init([])
    return config.cfg.CONF


def neutron_to_nova():
    _neutron_settings()
    from neutron.notifiers import nova

    return _send_event(nova.Notifier()._get_nova_client())


def neutron_to_placement():
    from neutron_lib.placement import client

    return [
        each["name"]
        for each in client.PlacementAPIClient(_neutron_settings()).list_resource_providers()["resource_providers"]
    ]


if __name__ == "__main__":
    print("result:", globals()[sys.argv[1]]())
