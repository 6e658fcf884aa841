"""Sphinx configuration. The build needs no network."""

import tomllib
from pathlib import Path

project = "c5c3-orders"
release = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text())["project"]["version"]
copyright = "the c5c3-orders authors"
extensions = ["myst_parser"]
html_theme = "furo"
html_title = f"{project} {release}"
html_static_path = ["static"]
html_css_files = ["site.css"]
html_js_files = ["site.js"]
html_show_sphinx = False
html_copy_source = False
exclude_patterns = ["README.md"]
myst_enable_extensions = ["alert"]  # renders GitHub's `> [!WARNING]` as an admonition
myst_heading_anchors = 4
nitpicky = True
smartquotes_action = "q"  # dashes stay as they are, because they belong to options
