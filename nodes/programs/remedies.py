"""What keeps a program from being checked, and the lines that the user can paste to admit it."""

from __future__ import annotations

import random
import uuid
from collections.abc import Callable, Iterable, Iterator, Sequence
from textwrap import fill
from typing import Any, NamedTuple

WIDTH = 80
# Identifiers at least differ between nodes.
OWN_BYTES = "node.name.encode().ljust(n)[-n:]"
OWN_UUID = "lambda node, *_: uuid.uuid5(uuid.NAMESPACE_DNS, node.name)"
# Stubs to start from, as source text. None is applied to a verdict unless the user pastes it.
SUGGESTED_STUBS = {
    "random.random": "lambda node: 0.5",
    "random.uniform": "lambda node, a, b: node.choose([a, b])",
    "random.randint": "lambda node, a, b: node.choose([a, b])",
    "random.randrange": "lambda node, *bounds: range(*bounds)[0]",
    "random.choice": "lambda node, items: node.choose(items)",
    "random.choices": "lambda node, items, *_, k=1, **__: [items[0]] * k",
    "random.sample": "lambda node, items, k: list(items)[:k]",
    "random.shuffle": "lambda node, items: None",
    "random.seed": "lambda node, *_: None",
    "random.getrandbits": "lambda node, bits: 0",
    "random.randbytes": f"lambda node, n: {OWN_BYTES}",
    "random.Random": "lambda node, seed=0, new=random.Random: new(seed)",
    "random._urandom": "lambda node, n: bytes(n)",  # the source of `SystemRandom`
    **dict.fromkeys(
        (f"random.{name}" for name in ("expovariate", "gauss", "normalvariate", "triangular")),
        "lambda node, *_, **__: 0.5",
    ),
    "os.urandom": f"lambda node, n: {OWN_BYTES}",
    "os.getrandom": f"lambda node, n: {OWN_BYTES}",
    "ssl.RAND_bytes": f"lambda node, n: {OWN_BYTES}",
    "secrets.token_bytes": f"lambda node, n=32: {OWN_BYTES}",
    "secrets.token_hex": "lambda node, n=32: node.name.encode().hex().zfill(2 * n)",
    "secrets.token_urlsafe": "lambda node, n=32: node.name",
    "secrets.randbelow": "lambda node, limit: 0",
    "secrets.randbits": "lambda node, bits: 0",
    "secrets.choice": "lambda node, items: items[0]",
    **dict.fromkeys((f"uuid.uuid{version}" for version in (1, 4, 6, 7, 8)), OWN_UUID),
    "uuid.getnode": "lambda node: 1",
    "builtins.id": "Program.stable_id",
}
MODULES = {"random": random, "uuid": uuid}  # that these use
STUB_ADVICE = (
    "Only the values that a stub returns are checked: use node.choose([...]) for several, and a"
    " counter on the node for identifiers that must differ."
)


class Obstacle(NamedTuple):
    """One reason for a refusal. It may have a remedy: a stub in a class, or a `harmless` name."""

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
            yield line if len(line) <= WIDTH else line.replace(": ", ":\n            ", 1)
        yield "    }"
    if any(SUGGESTED_STUBS[each.stub].startswith("lambda") for each in obstacles):
        yield wrapped(STUB_ADVICE)


def quoted(name: str) -> str:
    return f'"{name}"' if name.replace(".", "_").isidentifier() else repr(name)


def wrapped(text: str, first: str = "", rest: str = "") -> str:
    options: dict[str, Any] = {"break_long_words": False, "break_on_hyphens": False}
    return fill(text, WIDTH, initial_indent=first, subsequent_indent=rest, **options)
