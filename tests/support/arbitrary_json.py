"""Generates arbitrary JSON from a seeded `Random`."""

SCALARS = (
    None,
    True,
    0,
    -1,
    2**70,
    1.5,
    "",
    "text",
    "True",
    "a b",
    "\x01" * 1000,
    "🙂" * 70_000,
    "9999-12-31T23:59:59Z",
)
KEYS = ("metadata", "name", "uid", "items", "spec", "status", "conditions", "type", "reason", "data", "continue")


def arbitrary(dice, depth=3):
    match dice.randrange(4 if depth else 2):
        case 2:
            return [arbitrary(dice, depth - 1) for _ in range(dice.randrange(3))]
        case 3:
            return {dice.choice(KEYS): arbitrary(dice, depth - 1) for _ in range(dice.randrange(4))}
    return dice.choice(SCALARS)


def distorted(dice, value, share):
    """Replaces this share of the value's parts, at any depth, with arbitrary JSON."""
    if dice.random() < share:
        return arbitrary(dice)
    if isinstance(value, dict):
        return {key: distorted(dice, each, share) for key, each in value.items()}
    return [distorted(dice, each, share) for each in value] if isinstance(value, list) else value
