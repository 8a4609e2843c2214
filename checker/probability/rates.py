"""Loss rates as text: the syntax of `--loss`, and the labels of tables and plots."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from decimal import Decimal
from itertools import product
from typing import TypeAlias

from roamcheck.model.compiler.budget import key_label
from roamcheck.nodes.errors import UsageError

Key: TypeAlias = str | tuple[str, str]  # a node, or the channel from one node to another
Loss: TypeAlias = float | Mapping[Key, float]


def parse_losses(arguments: Iterable[str]) -> list[Loss]:
    """Return the losses that the arguments of `--loss` stand for. Raises UsageError.

    An argument is a list of RATE or KEY=RATE, in which a key also applies to the rates after it.
    With keys, the result has every combination of their rates.
    """
    rates: dict[Key | None, list[float]] = {}
    for argument in arguments:
        key: Key | None = None
        for item in argument.split(","):
            name, equals, text = item.rpartition("=")
            if equals:
                key = parse_key(name, argument)
            rates.setdefault(key, []).append(parse_rate(text, f"--loss {argument!r}"))
    keyed = {key: dict.fromkeys(values) for key, values in rates.items() if key is not None}
    if not keyed:
        return [*dict.fromkeys(rates.get(None, ()))]
    if None in rates:
        raise UsageError("--loss: give either every rate a key, or none")
    return [dict(zip(keyed, values, strict=True)) for values in product(*keyed.values())]


def parse_key(text: str, argument: str) -> Key:
    match [name.strip() for name in re.split("→|->", text)]:
        case [node] if node:
            return node
        case [sender, receiver] if sender and receiver:
            return sender, receiver
    raise UsageError(f"--loss {argument!r}: expected a key such as phone or 'ap->phone'")


def parse_rate(text: str, option: str) -> float:
    """Return the rate that is written as 0.2 or as 20%. Raises UsageError, which cites `option`."""
    text = text.strip()
    try:
        number = Decimal(text.removesuffix("%"))
        # As floats, 0.7 / 100 and 0.007 differ, so a sweep would take them for two rates.
        rate = float(number / 100 if text.endswith("%") else number)
        if 0 < rate <= 1 or not number:  # 1e-400 must not become 0
            return abs(rate)  # not -0.0
    except (ValueError, ArithmeticError):
        pass
    # A shell reads the rest of an unquoted a->b=0.01 as a redirection.
    hint = "; put quotes around a key with ->" if text.endswith("-") else ", such as 0.2 or 20%"
    raise UsageError(f"{option}: expected a rate from 0 to 1{hint}")


def rates_by_label(loss: Loss) -> dict[str, float]:
    """Return each rate by its key as JSON spells it. A plain rate has the empty key."""
    if isinstance(loss, Mapping):
        return {key_label("losses", key): rate for key, rate in loss.items()}
    return {"": loss}


def format_rate(rate: float) -> str:
    return f"{float(rate):.15g}".replace("e-0", "e-")


def format_loss(loss: Loss) -> str:
    """Return a loss in the syntax of `--loss`."""
    return format_rates(rates_by_label(loss))


def format_rates(by_label: Mapping[str, float]) -> str:
    items = (f"{key}{'=' * bool(key)}{format_rate(rate)}" for key, rate in by_label.items())
    return ", ".join(items) or "0"
