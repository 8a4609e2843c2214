"""What keeps a program from being checked, and the lines that the user can paste to admit it."""

from __future__ import annotations

import random
import uuid
from collections.abc import Callable, Iterable, Iterator, Sequence
from textwrap import fill
from typing import Any, NamedTuple

from roamcheck.nodes.guards.external import REAL_FILES

WIDTH = 80
FRESH = "Program.fresh_random(node)"
FRESH_BYTES = f"lambda node, n=32: {FRESH}.randbytes(n)"
EITHER = "node.choose([False, True])"
# Stubs to start from, as source text. None is applied to a verdict unless the user pastes it.
# A constant would hide bugs: with equal identifiers, a server discards a retry as a duplicate.
SUGGESTED_STUBS = {
    "random.random": "lambda node: node.choose([0.0, 0.999])",
    "random.uniform": "lambda node, a, b: node.choose([a, b])",
    "random.choice": "lambda node, items: node.choose(items)",
    "random.shuffle": f"lambda node, items: items.reverse() if {EITHER} else None",
    "random.sample": f"lambda node, items, k: [*items][:: -1 if {EITHER} else 1][:k]",
    "random.seed": "lambda node, *_: None",
    "random.Random": f"lambda node, *seed, new=random.Random: new(*seed) if seed else {FRESH}",
    "random.randint": "lambda node, a, b: Program.random_number(node, range(a, b + 1))",
    "random.randrange": "lambda node, *bounds: Program.random_number(node, range(*bounds))",
    "secrets.randbelow": "lambda node, limit: Program.random_number(node, range(limit))",
    **dict.fromkeys(
        ("random.getrandbits", "secrets.randbits"),
        "lambda node, bits: Program.random_number(node, range(2**bits))",
    ),
    "secrets.choice": f"lambda node, items: {FRESH}.choice(items)",
    **{
        f"random.{name}": f"lambda node, *a, **k: {FRESH}.{name}(*a, **k)"
        for name in ("choices", "expovariate", "gauss", "normalvariate", "triangular")
    },
    # `random._urandom` is the source of `SystemRandom`.
    **dict.fromkeys(("random.randbytes", "random._urandom", "ssl.RAND_bytes"), FRESH_BYTES),
    **dict.fromkeys(("os.urandom", "os.getrandom", "secrets.token_bytes"), FRESH_BYTES),
    **dict.fromkeys(("secrets.token_hex", "secrets.token_urlsafe"), f"{FRESH_BYTES}.hex()"),
    **dict.fromkeys(
        (f"uuid.uuid{version}" for version in (1, 4, 6, 7, 8)),
        f"lambda node, *_: uuid.UUID(bytes={FRESH}.randbytes(16))",
    ),
    "uuid.getnode": "lambda node: 1",
    "builtins.id": "Program.stable_id",
}
MODULES = {"random": random, "uuid": uuid}  # that these use
STUB_ADVICE = (
    "Only the values that a stub returns are checked. Program.fresh_random gives other values at"
    " each call, and node.choose([...]) tries several."
)


class Obstacle(NamedTuple):
    """One reason for a refusal. It may have a fix: a stub in a class, or a `harmless` name."""

    text: str
    class_name: str = ""
    stub: str = ""  # a key of SUGGESTED_STUBS
    harmless: str = ""


def suggested_stub(path: str, program: type) -> Callable[..., Any]:
    stub: Callable[..., Any] = eval(SUGGESTED_STUBS[path], {**MODULES, "Program": program})
    return stub


def report(obstacles: Sequence[Obstacle], declared: Iterable[str]) -> str:
    """Return the text of the refusal. `declared` are the names that `harmless` already has."""
    if len(obstacles) == 1:
        lines = [obstacles[0].text]
    else:
        lines = [f"the programs cannot be checked yet, for {len(obstacles)} reasons:"]
        lines += [wrapped(each.text, "  * ", "    ") for each in obstacles]
    lines += stub_lines([each for each in obstacles if each.stub])
    if names := [each.harmless for each in obstacles if each.harmless]:
        lines.append(wrapped("If no result depends on these, as with a cache, pass to Network:"))
        lines += ["    harmless=["]
        lines += [f"        {quoted(name)}," for name in dict.fromkeys([*declared, *names])]
        lines += ["    ],"]
        if "open" in names:
            lines.append(wrapped(f'With "open", {REAL_FILES}.'))
    return "\n".join(lines)


def stub_lines(obstacles: Sequence[Obstacle]) -> Iterator[str]:
    for class_name in dict.fromkeys(each.class_name for each in obstacles):
        paths = sorted({each.stub for each in obstacles if each.class_name == class_name})
        modules = [m for m in MODULES if any(f"{m}." in SUGGESTED_STUBS[path] for path in paths)]
        imports = "".join(f"import {module}, and " for module in modules)
        advice = f"{imports}add to the stubs of class {class_name}:"
        yield wrapped(advice[0].upper() + advice[1:])
        yield "    stubs = {"
        for path in paths:
            line = f'        "{path}": {SUGGESTED_STUBS[path]},'
            # Break after the key and, if that is not enough, after the lambda's parameters.
            for indent in (12, 16):
                if len(line.rpartition("\n")[2]) > WIDTH:
                    line = line.replace(": ", ":\n" + " " * indent, 1)
            yield line
        yield "    }"
    if any(SUGGESTED_STUBS[each.stub].startswith("lambda") for each in obstacles):
        yield wrapped(STUB_ADVICE)


def quoted(name: str) -> str:
    return f'"{name}"' if name.replace(".", "_").isidentifier() else repr(name)


def wrapped(text: str, first: str = "", rest: str = "") -> str:
    options: dict[str, Any] = {"break_long_words": False, "break_on_hyphens": False}
    return fill(text, WIDTH, initial_indent=first, subsequent_indent=rest, **options)
