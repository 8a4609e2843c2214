"""The options of `search --generate`. Every search needs them, unlike `deprecated_search`."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import click

from .options import Range

RUNS_PER_SCENARIO = 100  # unless --examples is given
BOUNDS = ("brokers", "subscribers", "budget", "moves", "kinds")


def generation_options(command: Callable[..., Any]) -> Callable[..., Any]:
    for option in (
        click.option("--generate", type=click.IntRange(1, 100_000), hidden=True),
        click.option("--brokers", type=click.IntRange(2, 12), default=4, hidden=True),
        click.option("--subscribers", type=click.IntRange(1, 6), default=1, hidden=True),
        click.option("--budget", type=click.IntRange(0, 5), default=1, hidden=True),
        click.option("--moves", type=Range(), default="1", hidden=True),
        click.option("--kinds", hidden=True),
    ):
        command = option(command)
    return command
