"""`c5c3-orders`, the command line.

`__main__`, `verbs`, `resolve`, `arguments` and `output.errors` import no client and no model, because these take most
of a second. Help, completion and usage errors need only those modules. `commands` imports what one command needs.
"""

from pathlib import Path

FILES = Path(__file__).parents[2]
"""The folder with docs/ and deploy/, in a checkout and in an installed package."""
