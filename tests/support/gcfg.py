"""Parses `cloud.conf` as its Go readers do."""

import re


def gcfg(text):
    """The options of the section Global, by the grammar in gcfg's documentation. Any other line fails."""
    section, *lines, end = text.split("\n")
    assert (section, end) == ("[Global]", "")
    escapes = {"\\": "\\", '"': '"', "n": "\n", "t": "\t"}
    options = [re.fullmatch(r'([a-z][a-z0-9-]*) = "((?:[^"\\]|\\[\\"nt])*)"', line).groups() for line in lines]
    return {name: re.sub(r"\\(.)", lambda found: escapes[found[1]], value) for name, value in options}
