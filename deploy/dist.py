"""`make dist`: builds the source distribution, the wheel and both charts.

Packaging replaces the charts' symbolic links with their targets. It uses the same Helm binary as the local stack.
"""

import argparse
import asyncio
import json
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from deploy.local import stack
from deploy.local.part import PartError
from deploy.local.provide import programs

ROOT = Path(__file__).parents[1]
CHARTS = (ROOT / "deploy" / "chart", ROOT / "deploy" / "target-cluster-access")


def build(helm: Path, folder: Path, image_repository: str = "") -> list[Path]:
    """Returns the files. They are built elsewhere first, so a failure leaves no mixture of two builds."""
    with TemporaryDirectory() as scratch:
        _build_wheel(Path(scratch))
        package_charts(helm, Path(scratch), image_repository)
        folder.mkdir(parents=True, exist_ok=True)
        return [Path(shutil.copy(file, folder)) for file in sorted(Path(scratch).iterdir())]


def package_charts(helm: Path, folder: Path, image_repository: str) -> None:
    """Packages copies of the charts, so that `image.repository` can get a default."""
    with TemporaryDirectory() as scratch:
        product, access = (shutil.copytree(chart, Path(scratch) / chart.name) for chart in CHARTS)
        values = product / "values.yaml"
        values.write_text(values.read_text().replace('repository: ""', f"repository: {json.dumps(image_repository)}"))
        _run(helm, "package", product, access, "--destination", folder)


def _build_wheel(folder: Path) -> None:
    """The wheel is built from the source distribution, which proves that one complete."""
    hatchling = (sys.executable, "-m", "hatchling", "build", "--directory", folder, "--target")
    _run(*hatchling, "sdist")
    (source,) = folder.glob("*.tar.gz")
    with TemporaryDirectory() as unpacked:
        _run("tar", "-xzf", source, "--strip-components=1", "-C", unpacked)
        _run(*hatchling, "wheel", cwd=Path(unpacked))


def _run(*argv: str | Path, cwd: Path = ROOT) -> None:
    """The output is shown only after a failure."""
    subprocess.run(argv, cwd=cwd, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=True)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m deploy.dist", description=__doc__)
    parser.add_argument("folder", nargs="?", type=Path, default=Path("dist"), help="output directory (default: dist)")
    parser.add_argument("--image-repository", default="", help="the packaged chart's default for image.repository")
    options = parser.parse_args()
    try:
        helm = asyncio.run(programs.provide(stack.home(), "helm"))
        print(*build(helm, options.folder, options.image_repository), sep="\n")
    except (PartError, OSError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except subprocess.CalledProcessError as error:
        print(f"{error.output}error: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
