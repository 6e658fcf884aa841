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
PLANES = "upstream/controlplanes"
Schema = dict[str, Any]

_REGION = re.compile(r"^(<!-- generated: ([^\n]+) -->\n)(?:(?!<!--)[^\n]*\n)*(<!-- end generated -->)?", re.M)
_SPEC_HEAD = ("field", "type", "required", "bounds and default", "meaning")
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
    """Returns the CRD in deploy/crds/<plural>.yaml."""
    return dict(yaml.load((CRDS / f"{plural}.yaml").read_text(), yaml.CSafeLoader))


def fields(plural: str, part: str) -> str:
    """Returns a table with one row for each field of `spec` or `status`. A nested field is named by its path."""
    schema = _schema(plural)["properties"][part]
    # The fields of a condition are Kubernetes' usual ones.
    rows = [_row(path, field, required) for path, field, required in _walk(schema, "") if "conditions[]" not in path]
    if part == "status":
        return _table(("field", "type", "meaning"), [(path, type_, meaning) for path, type_, _, _, meaning in rows])
    return f"{_text(schema.get('description', ''))}\n\n{_table(_SPEC_HEAD, rows)}"


def plane_fields(*selectors: str) -> str:
    """Returns a table with some fields of a ControlPlane's spec, which has too many for one table.

    The selector `korc` names that field alone, and `korc.*` names it with all fields below it.
    """
    spec = list(_walk(_schema(PLANES)["properties"]["spec"], ""))
    rows = []
    for selector in selectors:
        selected = [_row(path, field, required) for path, field, required in spec if _is_selected(path, selector)]
        if not selected:
            raise ValueError(f"a ControlPlane has no field {selector}")
        rows += selected
    return _table(_SPEC_HEAD, rows)


def rules(plural: str) -> str:
    """Returns a table with the messages of the CRD's CEL rules, and of its admission policy if it has one."""
    rows = [(f"`{path}`" if path else "the object", _text(rule["message"])) for path, rule in validations(plural)]
    return _table(("about", "refusal"), rows)


def validations(plural: str) -> list[tuple[str, Schema]]:
    """Returns every rule with the path of its field. The path is empty for a rule on the whole object."""
    schema = _schema(plural)
    found = [(rule.get("fieldPath", "").removeprefix("."), rule) for rule in schema.get("x-kubernetes-validations", [])]
    for part in ("spec", "status"):
        root = schema["properties"].get(part, {})
        for path, field in [(part, root), *((f"{part}.{path}", field) for path, field, _ in _walk(root, ""))]:
            found += [(path + rule.get("fieldPath", ""), rule) for rule in field.get("x-kubernetes-validations", [])]
    return found + [("", rule) for rule in _policy(plural)]


def commands() -> str:
    """Returns a table of the commands with their own options, and one of the options that they share."""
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
    """Returns a table with the settings of `both` programs, or with those of only the `worker` or the `watcher`."""
    classes = {"both": ConnectionSettings, "worker": WorkerSettings, "watcher": WatcherSettings}
    own = classes[program].model_fields
    shared = ConnectionSettings.model_fields if program != "both" else {}
    rows = [
        (f"`{PREFIX}{name.upper()}`", _default(field), _text(_sentence(field.description or "")), _allowed(field))
        for name, field in own.items()
        if name not in shared
    ]
    return _table(("variable", "default", "what it is", "bounds"), rows)


def regenerated(page: str) -> str:
    """Returns the text of a page with current tables."""
    tables: dict[str, Callable[..., str]] = {
        "fields": fields,
        "plane_fields": plane_fields,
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
        after = regenerated(before)
        if after != before:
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
    """Yields the path, the schema and whether it is required, for every field below this schema."""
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


def _is_selected(path: str, selector: str) -> bool:
    parent = selector.removesuffix(".*")
    if path == parent:
        return True
    return selector.endswith(".*") and path.startswith((f"{parent}.", f"{parent}[]"))


def _row(path: str, field: Schema, required: bool) -> tuple[str, str, str, str, str]:
    return f"`{path}`", _type(field), "yes" if required else "", _bounds(field), _text(field.get("description", ""))


def _type(field: Schema) -> str:
    if field.get("x-kubernetes-list-type") == "map":
        return f"map by `{field['x-kubernetes-list-map-keys'][0]}`"
    if field.get("type") == "array":
        return "list"
    if field.get("format") == "int64":
        return "integer"
    return str(field.get("format") or field.get("type", ""))


def _bounds(field: Schema) -> str:
    limits = [_limit(words, field[key]) for key, words in _BOUNDS if key in field]
    if "enum" in field:
        limits.append("one of " + ", ".join(f"`{value}`" for value in field["enum"]))
    if "pattern" in field:
        limits.append(_code(field["pattern"]))
    if "default" in field:
        limits.append(f"default `{_literal(field['default'])}`")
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
    is_length = words.startswith("at least {} ")
    if is_length and value == 1:
        return "not empty"
    return words.format(value)


def _sentence(text: str) -> str:
    return text[:1].upper() + text[1:] + "." if text else ""


def _text(text: str) -> str:
    """Escapes plain text for Markdown."""
    return re.sub(r"([\\`*_\[\]<>|$])", r"\\\1", " ".join(text.split()))


def _code(text: str) -> str:
    """Formats text as inline code for a table cell, in which a bar has to be escaped."""
    return "`" + " ".join(text.split()).replace("|", "\\|") + "`"


def _table(head: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join("| " + " | ".join(line) + " |" for line in lines) + "\n"


if __name__ == "__main__":
    main()
