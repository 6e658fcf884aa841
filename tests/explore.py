"""`make explore`: plays random stories with fresh seeds. Each failing story is shortened, and saved in build/stories.

This is a search and no gate. Fix each finding and add its story to `KNOWN`, or list it as a limit.
"""

import argparse
import logging
import secrets
import sys
import traceback
from concurrent.futures import ProcessPoolExecutor
from itertools import repeat

from tests import ROOT
from tests.support import clock
from tests.support.stories.known import KINDS, draw

FOLDER = ROOT / "build" / "stories"


def failure(kind, korc, lines):
    try:
        clock.run(kind(korc).play(lines))
    except Exception as error:
        return error
    return None


def shortened(lines, fails):
    """Returns the story without the events that its failure does not need."""
    for position in reversed(range(len(lines))):
        shorter = lines[:position] + lines[position + 1 :]
        if fails(shorter):
            lines = shorter
    return lines


def explore(kind, seed):
    """Plays one story. If it fails, saves it and returns the file."""
    korc, lines = draw(kind, seed)
    if failure(kind, korc, lines) is None:
        return None
    lines = shortened(lines, lambda shorter: failure(kind, korc, shorter) is not None)
    cause = "".join(traceback.format_exception(failure(kind, korc, lines)))
    FOLDER.mkdir(parents=True, exist_ok=True)
    file = FOLDER / f"{kind.__name__}-{seed}.txt"
    file.write_text("\n".join([f"K-ORC {korc}", "", *lines, "", cause]))
    return file


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.explore", description=__doc__)
    names = [kind.__name__ for kind in KINDS]
    parser.add_argument("--kind", nargs="+", choices=names, default=names, help="only stories of these kinds")
    parser.add_argument("--first", type=int, default=secrets.randbelow(10**9), help="the first seed (a random one)")
    parser.add_argument("--count", type=int, help="stories of each kind (ten times as many as in CI)")
    given = parser.parse_args()
    failed = 0
    with ProcessPoolExecutor(initializer=logging.disable) as pool:
        for kind, in_ci in KINDS.items():
            if kind.__name__ not in given.kind:
                continue
            seeds = range(given.first, given.first + (given.count or 10 * in_ci))
            print(f"{kind.__name__}: seeds {seeds.start} to {seeds.stop - 1}", flush=True)
            for file in filter(None, pool.map(explore, repeat(kind), seeds)):
                print(f"  failed: {file.relative_to(ROOT)}", flush=True)
                failed += 1
    print(f"{failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
