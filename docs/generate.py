"""`python -m docs.generate` writes the tables of fields, rules, settings, commands, alerts and values into the pages.

A table stands between the lines `<!-- generated: fields keystoneprojects spec -->` and `<!-- end generated -->`. The
first line names a function of this module and its arguments. A test fails while a page is out of date.

The fields and rules that the kinds share are on the page kinds/common.md. A kind's table links to that page in place
of the rows that read the same there. A row that differs stays in the kind's table.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from itertools import groupby
from pathlib import Path
from typing import Any, Literal, NamedTuple, get_args, get_origin

import click
import yaml
from pydantic.fields import FieldInfo

from docs.chart_values import parse_values
from docs.reason_sections import reasons
from watcher.settings import WatcherSettings
from worker.cli.__main__ import main as command_line
from worker.cli.verbs import COMMON
from worker.settings import PREFIX, ConnectionSettings, WorkerSettings

DOCS = Path(__file__).parent
DEPLOY = DOCS.parent / "deploy"
CRDS = DEPLOY / "crds"
PLANES = "upstream/controlplanes"
Schema = dict[str, Any]

_REGION = re.compile(r"^(<!-- generated: ([^\n]+) -->\n)(?:(?!<!--)[^\n]*\n)*(<!-- end generated -->)?", re.M)
_CODE_OR_PAGE = re.compile(r"`(?P<code>[^`]+)`|docs/(?P<page>[\w/-]+\.md(?:#[\w-]+)?)")
_COMMON_FIELDS = {
    "spec": (
        "controlPlaneRef.*",
        "secret",
        "secret.cloudName",
        "secret.formats",
        "secret.caFile",
        "secret.labels",
        "secret.annotations",
    ),
    "status": ("observedGeneration", "lastHandledResyncAt", "secretName", "secretKeys", "workloads.*"),
}
_COMMON_RULES = ("metadata.name", "controlPlaneRef.", "rotation.", "secret.")
"""The beginnings of the common rules' messages."""
_RESTATEMENTS = (
    (r"spec\.(\S+?)(\.name)?: \S+ is immutable", r"\1", "Immutable."),
    (r"spec\.(\S+): \S+ is immutable", r"\1", "Cannot be set, changed or removed after creation."),
    (r"spec: (\w+) and (\w+) are immutable", r"\2", r"Set either \1 or \2. Immutable."),
    (r"spec: exactly one of (\w+) and (\w+) is required", r"\1", r"Set either \1 or \2."),
    (r"spec: (\w+) is required when target is (\w+)", r"\1", r"Required for the target \2."),
    (r"spec\.(\S+): \S+ is at most (\d+)$", r"\1", r"The maximum is \2."),
    (r"spec\.(\S+): \S+ needs (\w+): true", r"\1", r"Allowed only if \2 is true."),
    (r"spec\.(\S+): \S+ is not allowed with (\w+): true", r"\1", r"Not allowed if \2 is true."),
    (r"spec\.(\S+): the identity catalog entry", r"\1", "It cannot be identity."),
    (r"spec: (\w+) is required, and forbidden when (.+)", r"\1", r"Forbidden if \2, and required otherwise."),
)
"""Each entry has a pattern for a rule's "path: message", a field, and the words that state the rule in its description.

If a description loses those words, the rule appears in the table of rules again.
"""
_ROWS_FOR_A_SECTION = 5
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
    ("ge", "at least {}"),
    ("gt", "more than {}"),
    ("le", "at most {}"),
    ("lt", "less than {}"),
    ("min_length", "at least {} characters"),
)


class Row(NamedTuple):
    """A field in a table. All texts but the path are Markdown."""

    path: str
    type: str
    required: bool
    meaning: str
    bounds: str = ""


def definition(plural: str) -> Schema:
    """Returns the CRD in deploy/crds/<plural>.yaml."""
    return dict(yaml.load((CRDS / f"{plural}.yaml").read_text(), yaml.CSafeLoader))


def fields(plural: str, part: str) -> str:
    """Returns a table with the fields of `spec` or `status`. A nested field is named by its path."""
    rows = _rows(plural, part)
    common = _common_rows(part)
    if part == "status":
        table = _status_table([row for row in rows if row not in common])
        shared = ", ".join(f"`{row.path}`" for row in rows if row in common)
        return table + _line((shared, "", "See the [common fields](common.md#status).")) if shared else table

    for parent in common:
        if nested := [row for row in common if row.path.startswith(f"{parent.path}.")]:
            rows = _link_common_object(rows, parent, nested)
    description = _schema(plural)["properties"]["spec"].get("description", "")
    introduction = _text(description.removeprefix("The desired state of the order."))
    return f"{introduction}\n\n{_spec_table(rows)}".lstrip()


def common_fields(part: str) -> str:
    """Returns a table with the fields of `spec` or `status` that the kinds share."""
    rows = _common_rows(part)
    return _status_table(rows) if part == "status" else _spec_table(rows)


def plane_fields(*selectors: str) -> str:
    """Returns a table with some fields of a ControlPlane's spec, which has too many for one table."""
    return _spec_table(_select(_rows(PLANES, "spec"), selectors))


def rules(plural: str) -> str:
    """Returns the messages of the rules that the field tables do not already state."""
    common = _common_messages()
    kind = definition(plural)["spec"]["names"]["kind"]
    rows = []
    has_common = False
    for path, rule in validations(plural):
        if rule["message"].replace(kind, "KIND") in common:
            has_common = True
        elif not restatement(plural, path, rule["message"]):
            rows.append((f"`{path}`" if path else "Entire object", _text(rule["message"])))
    paragraphs = ["The [common validation rules](common.md#validation) apply.\n"] if has_common else []
    if rows:
        paragraphs.append(_table(("Field", "Additional validation error"), rows))
    return "\n".join(paragraphs)


def restatement(plural: str, path: str, message: str) -> tuple[str, str] | None:
    """Returns the field whose description already states a rule, and the words that state it."""
    descriptions = {row.path: row.meaning for row in _rows(plural, "spec")}
    for pattern, field_template, words_template in _RESTATEMENTS:
        if match := re.match(pattern, f"{path}: {message}"):
            field, words = match.expand(field_template), match.expand(words_template)
            if words in descriptions.get(field, ""):
                return field, words
    return None


def common_rules() -> str:
    """Returns a list with the messages of the rules that the kinds share."""
    return "".join(f"- {_text(message)}\n" for message in _common_messages())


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
    return f"{_table(('Command', 'Description', 'Options'), rows)}\n{_table(('Option', 'Description'), options)}"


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
    return _table(("Variable", "Default", "Description", "Allowed values"), rows)


def helm_values(chart: str) -> str:
    """Returns a table for each large top-level key in deploy/<chart>/values.yaml, after one for all small keys."""
    values = parse_values((DEPLOY / chart / "values.yaml").read_text())
    head = ("Value", "Default", "Description")
    general = []
    sections = []
    for key, group in groupby(values, lambda value: value.path.partition(".")[0]):
        rows = [
            (_code(value.path), _code(value.default) if value.default else "", _comment(value.description))
            for value in group
            if value.default or value.description
        ]
        if len(rows) < _ROWS_FOR_A_SECTION:
            general += rows
        else:
            sections.append(f"### {key}\n\n{_table(head, rows)}")
    return "\n".join([_table(head, general), *sections])


def alerts() -> str:
    """Returns a table with the chart's alerts of each severity, linked to their entries in the runbook."""
    groups = yaml.safe_load((DEPLOY / "chart" / "files" / "alerts.yaml").read_text())["groups"]
    links: dict[str, list[str]] = {}
    for rule in (rule for group in groups for rule in group["rules"]):
        name = rule["alert"]
        links.setdefault(rule["labels"]["severity"], []).append(f"[{name}](#{name.lower()})")
    return _table(("Severity", "Alerts"), [(f"`{severity}`", ", ".join(links[severity])) for severity in sorted(links)])


def regenerated(page: str) -> str:
    """Returns the text of a page with current tables."""
    tables: dict[str, Callable[..., str]] = {
        "fields": fields,
        "common_fields": common_fields,
        "common_rules": common_rules,
        "plane_fields": plane_fields,
        "rules": rules,
        "settings": settings,
        "commands": commands,
        "reasons": reasons,
        "helm_values": helm_values,
        "alerts": alerts,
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


@cache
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


def _rows(plural: str, part: str) -> list[Row]:
    rows = []
    for path, field, required in _walk(_schema(plural)["properties"][part], ""):
        # The fields of a condition are Kubernetes' usual ones, and a list's row describes its plain entries.
        if "conditions[]" not in path and not path.endswith("[]"):
            rows.append(_row(path, field, required))
    return rows


def _common_rows(part: str) -> list[Row]:
    """Reads the common fields from a kind that has them all."""
    return _select(_rows("keystoneusers", part), _COMMON_FIELDS[part])


def _common_messages() -> list[str]:
    """Reads the common rules from a kind that has them all."""
    messages = (rule["message"].replace("RabbitMQVhost", "KIND") for _, rule in validations("rabbitmqvhosts"))
    return [message for message in messages if message.startswith(_COMMON_RULES)]


def _link_common_object(rows: list[Row], parent: Row, nested: list[Row]) -> list[Row]:
    """Replaces a common object's `nested` fields with a link in its own row, if the kind has all of them."""
    if not all(row in rows for row in nested):
        return rows
    kept = []
    for row in rows:
        if row.path == parent.path:
            own_sentences = row.meaning.removeprefix(parent.meaning).strip()
            kept.append(row._replace(meaning=f"See the [common fields](common.md#spec). {own_sentences}".strip()))
        elif row not in nested:
            kept.append(row)
    return kept


def _select(rows: Sequence[Row], selectors: Sequence[str]) -> list[Row]:
    """The selector `korc` names that field alone, and `korc.*` names it with all fields below it."""
    selected = []
    for selector in selectors:
        found = [row for row in rows if _is_selected(row.path, selector)]
        if not found:
            raise ValueError(f"there is no field {selector}")
        selected += found
    return selected


def _is_selected(path: str, selector: str) -> bool:
    parent = selector.removesuffix(".*")
    if path == parent:
        return True
    return selector.endswith(".*") and path.startswith((f"{parent}.", f"{parent}[]"))


def _row(path: str, field: Schema, required: bool) -> Row:
    row = Row(path, _type(field), required, _text(field.get("description", "")), _sentence(_bounds(field)))
    entry = field.get("items")
    if entry is None or entry.get("properties"):
        return row

    meaning, bounds = row.meaning, row.bounds
    description = entry.get("description", "")
    # A description such as "One key." adds nothing to that of the list.
    if description and not re.fullmatch(r"One \w+\.", description):
        meaning += f" Each entry: {_text(description[0].lower() + description[1:])}"
    if of_entry := _bounds(entry):
        bounds += f" Each entry: {of_entry}."
    return Row(path, f"list of {_type(entry)}s", required, meaning, bounds.strip())


def _spec_table(rows: Sequence[Row]) -> str:
    lines = []
    for row in rows:
        meaning = f"{row.meaning}<br>*{row.bounds}*" if row.bounds else row.meaning
        lines.append((f"`{row.path}`", row.type, "Yes" if row.required else "", meaning))
    return _table(("Field", "Type", "Required", "Description"), lines)


def _status_table(rows: Sequence[Row]) -> str:
    return _table(("Field", "Type", "Description"), [(f"`{row.path}`", row.type, row.meaning) for row in rows])


def _type(field: Schema) -> str:
    if field.get("x-kubernetes-list-type") == "map":
        return f"list keyed by `{field['x-kubernetes-list-map-keys'][0]}`"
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
        limits.append(f"pattern {_code(field['pattern'])}")
    if "default" in field:
        limits.append(f"default `{_literal(field['default'])}`")
    return "; ".join(limits)


def _default(field: FieldInfo) -> str:
    if field.is_required():
        return "Required"
    return "" if field.default in (None, "") else f"`{_literal(field.default)}`"


def _literal(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def _allowed(field: FieldInfo) -> str:
    if get_origin(field.annotation) is Literal:
        return "One of " + ", ".join(f"`{each}`" for each in get_args(field.annotation))
    limits = ((words, getattr(bound, name, None)) for bound in field.metadata for name, words in _SETTING_BOUNDS)
    return ", ".join(_limit(words, value) for words, value in limits if value is not None).capitalize()


def _limit(words: str, value: float) -> str:
    is_length = words.startswith("at least {} ")
    if is_length and value == 1:
        return "not empty"
    return words.format(value)


def _sentence(text: str) -> str:
    return text[:1].upper() + text[1:] + "." if text else ""


def _text(text: str) -> str:
    """Formats plain text as one line of Markdown."""
    return _escape(" ".join(text.split()))


def _escape(text: str) -> str:
    return re.sub(r"([\\`*_\[\]<>|$])", r"\\\1", text)


def _comment(text: str) -> str:
    """Formats a YAML comment as Markdown, keeping its inline code and linking the pages that it mentions."""
    markdown = ""
    position = 0
    for match in _CODE_OR_PAGE.finditer(text):
        markdown += _escape(text[position : match.start()])
        markdown += _code(match["code"]) if match["code"] else f"[{match[0]}]({match['page']})"
        position = match.end()
    return markdown + _escape(text[position:])


def _code(text: str) -> str:
    """Formats text as inline code for a table cell, in which a bar has to be escaped."""
    return "`" + " ".join(text.split()).replace("|", "\\|") + "`"


def _table(head: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    lines = [head, ["---"] * len(head), *rows]
    return "".join(_line(line) for line in lines)


def _line(cells: Sequence[str]) -> str:
    return "| " + " | ".join(cells) + " |\n"


if __name__ == "__main__":
    main()
