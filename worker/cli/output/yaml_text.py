"""Renders YAML for stdout."""

import sys

import yaml


def dump(data: object, dumper: type[yaml.SafeDumper] = yaml.SafeDumper) -> str:
    """Returns YAML in which letters such as `É` stay readable, unless that could change what its reader gets."""
    text = yaml.dump(data, Dumper=dumper, sort_keys=False, allow_unicode=True)
    # kubectl reads only UTF-8. An invisible character could be read as a line break, or change a terminal's display.
    if sys.stdout.encoding.lower() == "utf-8" and text.replace("\n", "").isprintable():
        return text
    return yaml.dump(data, Dumper=dumper, sort_keys=False)
