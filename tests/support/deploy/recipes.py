"""Reads the recipes in docs/how-to/deployment-tools.md. A block's first line is a comment with its file name."""

from pathlib import Path

from tests import ROOT
from tests.support.pages import blocks_under

PAGE = ROOT / "docs" / "how-to" / "deployment-tools.md"
FOLDER = ROOT / "deploy" / "samples" / "recipes"
"""The longer files, to which the pages link."""


def files(heading: str) -> dict[str, str]:
    return {block.text.splitlines()[0].removeprefix("# "): block.text for block in blocks_under(PAGE, heading, "yaml")}


def kustomize_files() -> dict[str, str]:
    """Returns the recipe's files, with the Deployment that it links to and a second overlay."""
    recipe = files("Kustomize")
    _, deployment = blocks_under(PAGE.with_name("consumers.md"), "Use the Secret in a Deployment", "yaml")
    return recipe | {
        "base/deployment.yaml": deployment.text.replace("shop-web", "kiln"),
        "production/kustomization.yaml": recipe["staging/kustomization.yaml"].replace("staging", "production"),
    }


def save(folder: Path, texts: dict[str, str]) -> None:
    for name, text in texts.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
