"""`python -m docs.generate` writes the tables of fields, rules, settings and commands into the pages.

A table stands between the lines `<!-- generated: fields keystoneprojects spec -->` and `<!-- end generated -->`. The
first line names a function of this module and its arguments. A test fails while a page is out of date.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Literal, get_args, get_origin

import click
import yaml
from pydantic.fields import FieldInfo

from docs.reason_tables import reasons
from watcher.settings import WatcherSettings
from worker.cli.__main__ import main as command_line
from worker.cli.verbs import COMMON
from worker.settings import PREFIX, ConnectionSettings, WorkerSettings

DOCS = Path(__file__).parent
CRDS = DOCS.parent / "deploy" / "crds"
Schema = dict[str, Any]

_REGION = re.compile(r"^(<!-- generated: ([^\n]+) -->\n)(?:(?!<!--)[^\n]*\n)*(<!-- end generated -->)?", re.M)
_OMITTED = ("apiVersion", "kind", "metadata")
_BOUNDS = (
    ("minLength", "at least {} characters"),
    ("maxLength", "at most {} characters"),
    ("minItems", "at least {} entries"),
    ("maxItems", "at most {} entries"),
    ("minimum", "at least {}"),
    ("maximum", "at most {}"),
)
_SETTING_BOUNDS = (
    ("ge", "from {}"),
    ("gt", "more than {}"),
    ("le", "to {}"),
    ("lt", "less than {}"),
    ("min_length", "at least {} characters"),
)


def definition(plural: str) -> Schema:
    """A CustomResourceDefinition of deploy/crds by its plural."""
    return dict(yaml.load((CRDS / f"{plural}.yaml").read_text(), yaml.CSafeLoader))


def fields(plural: str, part: str) -> str:
    """The fields of `spec` or `status`, one a row, nested ones by their path."""
    schema = _schema(plural)["properties"][part]
    rows = [
        (f"`{path}`", _type(field), "yes" if required else "", _bounds(field), _text(field.get("description", "")))
        for path, field, required in _walk(schema, "")
        if not path.startswith("conditions[]")
    ]
    head = ("field", "type", "required", "bounds and default", "meaning")
    if part == "status":
        return _table(("field", "type", "meaning"), [(path, type_, meaning) for path, type_, _, _, meaning in rows])
    return f"{_text(schema.get('description', ''))}\n\n{_table(head, rows)}"


def rules(plural: str) -> str:
    """The messages of the definition's CEL rules, and of the admission policy beside it if there is one."""
    rows = [(f"`{path}`" if path else "the object", _text(rule["message"])) for path, rule in validations(plural)]
    return _table(("about", "refusal"), rows)


def validations(plural: str) -> list[tuple[str, Schema]]:
    """Every rule with the path of its field."""
    schema = _schema(plural)
    found = [
        (rule.get("fieldPath", "").removeprefix(".") or "", rule) for rule in schema.get("x-kubernetes-validations", [])
    ]
    for part in ("spec", "status"):
        root = schema["properties"].get(part, {})
        for path, field in [(part, root), *((f"{part}.{path}", field) for path, field, _ in _walk(root, ""))]:
            found += [(path + rule.get("fieldPath", ""), rule) for rule in field.get("x-kubernetes-validations", [])]
    return found + [("", rule) for rule in _policy(plural)]


def commands() -> str:
    """The commands with their own options, and then the options that those on orders share."""
    rows = []
    for name, command in _commands(command_line):
        own = [each for each in command.params if each not in COMMON and not getattr(each, "hidden", False)]
        words = [each.make_metavar(click.Context(command)) for each in own if isinstance(each, click.Argument)]
        usage = " ".join([name, *words]).replace("[ARGV]...", "...")
        flags = " ".join(f"`{each.opts[0]}`" for each in own if isinstance(each, click.Option))
        rows.append((_code(usage), _text((command.help or "").partition("\n\n")[0]), flags))
    options = [(f"`{each.opts[0]}`", _text(getattr(each, "help", ""))) for each in COMMON]
    return f"{_table(('command', 'what it does', 'options'), rows)}\n{_table(('connection', 'meaning'), options)}"


def settings(program: str) -> str:
    """The settings of `both` programs, or those that the `worker` or the `watcher` alone has."""
    classes = {"both": ConnectionSettings, "worker": WorkerSettings, "watcher": WatcherSettings}
    own = classes[program].model_fields
    shared = ConnectionSettings.model_fields if program != "both" else {}
    rows = [
        (f"`{PREFIX}{name.upper()}`", _default(field), _text(_first(field.description or "")), _allowed(field))
        for name, field in own.items()
        if name not in shared
    ]
    return _table(("variable", "default", "what it is", "bounds"), rows)


def regenerated(page: str) -> str:
    """The text of a page with current tables."""
    tables: dict[str, Callable[..., str]] = {
        "fields": fields,
        "rules": rules,
        "settings": settings,
        "commands": commands,
        "reasons": reasons,
    }

    def fill(region: re.Match[str]) -> str:
        begin, call, end = region.groups()
        if not end:
            raise ValueError(f"{begin.strip()} is not followed by <!-- end generated -->")
        name, *arguments = call.split()
        return f"{begin}\n{tables[name](*arguments)}\n{end}"

    return _REGION.sub(fill, page)


def main() -> None:
    for page in sorted(DOCS.rglob("*.md")):
        before = page.read_text()
        if (after := regenerated(before)) != before:
            page.write_text(after)
            print(f"wrote {page.relative_to(DOCS.parent)}")


# -- inner parts --------------------------------------------------------------------------------------------------


def _commands(group: click.Group, prefix: str = "") -> Iterator[tuple[str, click.Command]]:
    for name, command in group.commands.items():
        if isinstance(command, click.Group):
            yield from _commands(command, f"{name} ")
        else:
            yield prefix + name, command


def _version(plural: str) -> Schema:
    (version,) = definition(plural)["spec"]["versions"]
    return dict(version)


def _schema(plural: str) -> Schema:
    return dict(_version(plural)["schema"]["openAPIV3Schema"])


def _policy(plural: str) -> list[Schema]:
    file = CRDS / f"{plural}-policy.yaml"
    if not file.exists():
        return []
    policy = next(iter(yaml.safe_load_all(file.read_text())))
    return [{"rule": each["expression"], "message": each["message"]} for each in policy["spec"]["validations"]]


def _walk(schema: Schema, path: str) -> Iterator[tuple[str, Schema, bool]]:
    """Every field below, with its path and whether it must be there."""
    for name, field in schema.get("properties", {}).items():
        if not path and name in _OMITTED:
            continue
        here = f"{path}.{name}" if path else name
        yield here, field, name in schema.get("required", ())
        yield from _walk(field, here)
        if "items" in field:
            items = field["items"]
            if not items.get("properties"):
                yield f"{here}[]", items, False
            yield from _walk(items, f"{here}[]")


def _type(field: Schema) -> str:
    if field.get("type") == "array":
        return "map by `" + field["x-kubernetes-list-map-keys"][0] + "`" if _map(field) else "list"
    return str(field.get("format") or field.get("type", "")) if field.get("format") != "int64" else "integer"


def _map(field: Schema) -> bool:
    return field.get("x-kubernetes-list-type") == "map"


def _bounds(field: Schema) -> str:
    limits = [_limit(words, field[key]) for key, words in _BOUNDS if key in field]
    limits += ["one of " + ", ".join(f"`{each}`" for each in field["enum"])] if "enum" in field else []
    limits += [_code(field["pattern"])] if "pattern" in field else []
    limits += [f"default `{_literal(field['default'])}`"] if "default" in field else []
    return "; ".join(limits)


def _default(field: FieldInfo) -> str:
    if field.is_required():
        return "must be set"
    return "" if field.default in (None, "") else f"`{_literal(field.default)}`"


def _literal(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def _allowed(field: FieldInfo) -> str:
    if get_origin(field.annotation) is Literal:
        return "one of " + ", ".join(f"`{each}`" for each in get_args(field.annotation))
    limits = ((words, getattr(bound, name, None)) for bound in field.metadata for name, words in _SETTING_BOUNDS)
    return " ".join(_limit(words, value) for words, value in limits if value is not None)


def _limit(words: str, value: float) -> str:
    return "not empty" if value == 1 and words.startswith("at least {} ") else words.format(value)


def _first(text: str) -> str:
    return text[:1].upper() + text[1:] + "." if text else ""


def _text(text: str) -> str:
    """Escapes plain text for Markdown."""
    return re.sub(r"([\\`*_\[\]<>|$])", r"\\\1", " ".join(text.split()))


def _code(text: str) -> str:
    """Inline code for a table cell, with bars escaped."""
    return "`" + " ".join(text.split()).replace("|", "\\|") + "`"


def _table(head: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join("| " + " | ".join(line) + " |" for line in lines) + "\n"


if __name__ == "__main__":
    main()
