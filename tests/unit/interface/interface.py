"""Lists the public interface of this checkout, one item a line.

At a release, store it: `python -m tests.unit.interface.interface > tests/unit/interface/releases/COMMIT.txt`.
Metrics are read from their page, which a test on the whole stack compares with what the programs serve.
"""

import importlib
import json
from collections.abc import Iterator
from contextlib import suppress
from typing import Any
from unittest.mock import Mock

import click
from pydantic import TypeAdapter
from temporalio import activity, workflow

from deploy.local.parts.crds import load
from deploy.openbao.__main__ import STEPS
from tests import ROOT
from tests.support.deploy.telemetry_files import alerts, documented
from tests.support.registry import REGISTRY
from watcher.settings import WatcherSettings
from worker import assembly
from worker.cli.__main__ import main
from worker.settings import WorkerSettings

FORMS = {
    "": "",
    "KIND NAMESPACE/NAME[@CLUSTER]": "KeystoneProject team-a/reporting@edge-1",
    "NAMESPACE/NAME": "team-a/reporting",
    "KIND/NAME -n NAMESPACE": "keystoneproject/reporting -n team-a",
}
"""A command has a form of arguments if it parses the example."""


def commands() -> Iterator[str]:
    for package in ("worker", "watcher", "deploy/openbao"):
        for file in (ROOT / package).rglob("*.py"):
            if '__name__ == "__main__"' in file.read_text():
                module = ".".join(file.relative_to(ROOT).with_suffix("").parts)
                yield f"python -m {module.removesuffix('.__main__')}"
    for name, command in main.commands.items():
        for form, example in FORMS.items():
            with suppress(click.UsageError):
                if "argv" not in command.make_context(name, example.split()).params or not form:
                    yield f"c5c3-orders {name} {form}".strip()
    yield from _options("c5c3-orders", main)
    for name, step in STEPS.commands.items():
        for param in step.get_params(click.Context(step, help_option_names=["-h", "--help"])):
            yield from (f"python -m deploy.openbao {name} {flag}" for flag in param.opts)


def _options(words: str, command: click.Command) -> Iterator[str]:
    """Every option of the command and of its subcommands."""
    for option in command.params:
        if isinstance(option, click.Option):
            yield from (f"{words} {flag}" for flag in (*option.opts, *option.secondary_opts))
    if isinstance(command, click.Group):
        for name, subcommand in command.commands.items():
            yield from _options(f"{words} {name}", subcommand)


def settings() -> Iterator[str]:
    for program, model in (("worker", WorkerSettings), ("watcher", WatcherSettings)):
        for name, field in model.model_fields.items():
            names = getattr(field.validation_alias, "choices", [model.model_config["env_prefix"] + name])
            yield from (f"{program} {each.upper()}" for each in names)


def values() -> Iterator[str]:
    for file in ROOT.glob("deploy/*/values.schema.json"):
        yield from _fields(file.parent.name, json.loads(file.read_text()))


def metrics() -> Iterator[str]:
    for name, metric in documented().items():
        yield from (name, *(f"{name} {label}" for label in metric.labels))


def definitions() -> Iterator[str]:
    found = load(*ROOT.glob("deploy/crds/*.yaml"))
    for crd in (each for each in found if each["kind"] == "CustomResourceDefinition"):
        for version in crd["spec"]["versions"]:
            name = f"{crd['metadata']['name']}/{version['name']}"
            yield from _fields(name, version["schema"]["openAPIV3Schema"])
            yield from (f"{name} column {each['name']}" for each in version.get("additionalPrinterColumns", ()))


def activity_types() -> Iterator[str]:
    unused = Mock()  # the activities are listed, not run
    for function in assembly.build_activities(unused, unused, REGISTRY):
        yield str(activity._Definition.must_from_callable(function).name)


def workflow_classes() -> Iterator[str]:
    for file in (*ROOT.glob("workflows/*/workflow.py"), *ROOT.glob("workflows/*/teardown.py")):
        module = importlib.import_module(f"workflows.{file.parent.name}.{file.stem}")
        for name, cls in vars(module).items():
            if not isinstance(cls, type) or cls.__module__ != module.__name__:
                continue
            if (found := workflow._Definition.from_class(cls)) is None:
                continue
            yield f"{found.name} is {module.__name__}.{name}"
            sorts: dict[str, Any] = {"signal": found.signals, "query": found.queries, "update": found.updates}
            for sort, handlers in sorts.items():
                for handler in handlers.values():
                    stem = f"{found.name} {sort} {handler.name}"
                    yield f"{stem} is the method {handler.fn.__name__}"
                    if answer := getattr(handler, "ret_type", None):
                        yield from _fields(stem, TypeAdapter(answer).json_schema())


def _fields(path: str, schema: Any, root: Any = None) -> Iterator[str]:
    """Every field of a JSON schema, with its types and allowed values."""
    if not isinstance(schema, dict):
        return
    root = target = root or schema
    if "$ref" in schema:
        for key in schema["$ref"].split("/")[1:]:
            target = target[key]
        yield from _fields(path, target, root)
    types = schema.get("type", [])
    yield from (f"{path}: {each}" for each in ([types] if isinstance(types, str) else types))
    yield from (f"{path} = {json.dumps(each)}" for each in schema.get("enum", ()))
    for each in (*schema.get("anyOf", ()), *schema.get("oneOf", ()), *schema.get("allOf", ())):
        yield from _fields(path, each, root)
    for name, each in schema.get("properties", {}).items():
        yield from list(_fields(f"{path}.{name}", each, root)) or [f"{path}.{name}"]
    yield from _fields(f"{path}[]", schema.get("items"), root)


def interface() -> set[str]:
    parts = {
        "command": commands(),
        "setting": settings(),
        "value": values(),
        "metric": metrics(),
        "alert": (rule["alert"] for rule in alerts()),
        "crd": definitions(),
        "activity": activity_types(),
        "workflow": workflow_classes(),
    }
    return {f"{part} {item}" for part, items in parts.items() for item in items}


if __name__ == "__main__":
    print(*sorted(interface()), sep="\n")
