"""Extends the commands of each kind's page with checks that the page does not show, and deletes its example."""

from dataclasses import replace
from pathlib import Path

import yaml

from tests.support.pages import Block, blocks, steps

_TABLES = {
    "credentialrotation": ("NAME TARGET READY AGE\nreports serviceAccountPassword True 16s\n"),
    "keystoneapplicationcredential": (
        "NAME READY CONTROLPLANE USER PROJECT GENERATION NEXTROTATION AGE\n"
        "shop-export True cp-ext shop-owner shop 1 2027-01-26T13:15:15Z 6s\n"
    ),
    "keystonecatalogentry": ("NAME READY CONTROLPLANE TYPE AGE\ndesignate True cp dns 16s\n"),
    "keystoneproject": ("NAME READY CONTROLPLANE PROJECT AGE\nanalytics True cp-ext analytics 5s\n"),
    "keystoneroleassignment": (
        "NAME READY CONTROLPLANE GENERATION NEXTROTATION AGE\n"
        "keystoneuser.c5c3.io/accountant True cp-ext 1 2027-01-26T13:15:20Z 17s\n"
        "NAME READY CONTROLPLANE USER PROJECT ROLE GROUP PERSON AGE\n"
        "keystoneroleassignment.c5c3.io/accountant-reader True cp-ext accountant shop reader 16s\n"
    ),
    "keystoneservice": ("NAME READY CONTROLPLANE TYPE AGE\nbilling True cp billing 9s\n"),
    "keystoneuser": (
        "NAME READY CONTROLPLANE GENERATION NEXTROTATION AGE\nanalyst True cp-ext 1 2027-01-26T13:15:16Z 7s\n"
    ),
    "mariadbdatabase": ("NAME READY CONTROLPLANE DATABASE REFRESHED AGE\ninvoices-db True cp invoices 2s 12s\n"),
    "rabbitmqvhost": (
        "NAME READY CONTROLPLANE VHOST GENERATION NEXTROTATION AGE\n"
        "jobs True cp jobs-d9fb99aa 1 2027-01-26T13:15:20Z 9s\n"
    ),
}
"""The output of `kubectl get` for each page's example."""
_OUTPUTS = {
    "rotate kssvc": "KeystoneService:team-b/billing: credential generation 2 is delivered",
    "rotate rmqvhost": (
        "RabbitMQVhost:team-a/jobs: credential generation 2 is delivered\n"
        "The previous credential works until its grace period is over. After a leak, use\n"
        "`rotate --now`, which rotates again and revokes both credentials immediately."
    ),
    "/api/queues": "[]",
    "rotate mdbdb": "MariaDBDatabase:team-a/invoices-db: the credential issued at 2026-12-27T13:15:46Z is delivered",
}
"""The output of the block that contains the key."""
_CREATE_OBJECTS = """with_login mariadb invoices -e '
  CREATE TABLE items (cents INT);
  CREATE VIEW total AS SELECT SUM(cents) FROM items;
  CREATE TRIGGER fee BEFORE INSERT ON items FOR EACH ROW SET NEW.cents = NEW.cents + 5;
  INSERT INTO items VALUES (100)'"""
_FOLLOW_UPS = {
    "apply -f database.yaml": [
        ("c5c3-orders credentials mdbdb/invoices-db -n team-a database", "invoices"),
        (
            """kubectl patch -f database.yaml --type=merge -p '{"spec":{"deletionPolicy":"Delete"}}'""",
            "mariadbdatabase.c5c3.io/invoices-db patched",
        ),
    ],
    "with_login()": [(_CREATE_OBJECTS, "")],
    "s/DEFINER=": [("with_login mariadb invoices -NBe 'INSERT INTO items VALUES (200); SELECT * FROM total'", "310")],
    "apply -f project.yaml": [
        (
            """kubectl get -f project.yaml -o jsonpath='{.status.conditions[?(@.type=="ProjectReady")].message}'""",
            "Project 'analytics' exists in domain 'Default'. The project is kept when this order is deleted.",
        ),
        (
            """kubectl patch -f project.yaml --type=merge -p '{"spec":{"deletionPolicy":"Delete"}}'""",
            "keystoneproject.c5c3.io/analytics patched",
        ),
    ],
    "apply -f vhost.yaml": [
        (
            """kubectl patch -f vhost.yaml --type=merge -p '{"spec":{"deletionPolicy":"Delete"}}'""",
            "rabbitmqvhost.c5c3.io/jobs patched",
        ),
    ],
}
"""The commands, with their output, that follow the block that contains the key."""
CHECKED_COMMANDS = (*_OUTPUTS, *_FOLLOW_UPS)


def life_cycle(page: Path) -> list[Block]:
    """Returns the page's commands and the additional ones, with the output that they must print."""
    example = blocks(page, "yaml")[0]
    file = example.text.splitlines()[0].removeprefix("# ")
    orders = [(f"{each['kind'].lower()}.c5c3.io", each["metadata"]) for each in yaml.safe_load_all(example.text)]
    applied = [f"{kind}/{meta['name']} {state}" for state in ("created", "condition met") for kind, meta in orders]
    deleted = [f'{kind} "{meta["name"]}" deleted' for kind, meta in orders]
    outputs = _OUTPUTS | {"kubectl apply": "\n".join(applied)}
    follow_ups = {"kubectl apply": [(f"kubectl get -f {file}", _TABLES[page.stem])]} | _FOLLOW_UPS

    commands = []
    for block in steps(page):
        output = next((text for key, text in outputs.items() if key in block.text), None)
        commands.append(_checked(block, block.text, output) if output else block)
        for key, checks in follow_ups.items():
            if key in block.text:
                commands += [_checked(block, *check) for check in checks]
    return [*commands, _checked(commands[0], f"kubectl delete -f {file}", "\n".join(deleted))]


def _checked(block: Block, command: str, output: str) -> Block:
    return replace(block, text=f"{command}\n", output=replace(block, text=output))
