"""The options of the commands that simulate or run a model."""

from __future__ import annotations

import re
from typing import Any

import click

lazy from roamcheck.simulator.timing import Span


class Seconds(click.ParamType):  # type: ignore[type-arg]  # not generic in click 8.1
    """A duration such as 20ms, or a range such as 5-50ms from which one is drawn."""

    name = "span"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Span:
        """Return the (low, high) bounds in seconds. A single duration is both bounds."""
        if isinstance(value, tuple):  # click may pass a value that is already converted
            return value
        match = re.fullmatch(r"(\d+(?:\.\d+)?)(?:-(\d+(?:\.\d+)?))?(ms|s)", value)
        if match is None or float(match[2] or match[1]) < float(match[1]):
            self.fail(
                f"expected a duration such as 20ms, 5-50ms or 0.5-5s, got {value!r}", param, ctx
            )
        unit = 0.001 if match[3] == "ms" else 1.0
        return float(match[1]) * unit, float(match[2] or match[1]) * unit


def format_span(span: Span) -> str:
    """Return a range of durations in command-line syntax, such as "5-50ms"."""
    unit, factor = ("ms", 1000) if span[1] < 1 else ("s", 1)
    return f"{span[0] * factor:g}-{span[1] * factor:g}{unit}"


SEED = click.option(
    "--seed",
    type=click.IntRange(0, 2**63 - 1),
    default=0,
    show_default=True,
    metavar="N",
    help="Random seed; the same seed gives the same result.",
)
