"""`--generate` of `sweep` and `search`: random scenarios within the bounds of `--enumerate`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from random import Random
from typing import TYPE_CHECKING

from roamcheck.app import report
from roamcheck.app.options import given_options
from roamcheck.checker.explorer.enumeration.space import (
    KINDS,
    BoundsError,
    Candidate,
    EnumerationBounds,
    to_scenario,
)
from roamcheck.checker.explorer.sampling.search import import_hypothesis_guide
from roamcheck.spec.protocols import KNOWN_PROTOCOLS

from .enumerate import scenario_title

if TYPE_CHECKING:
    from roamcheck.model.scenario import Scenario

DEFAULT_MOVES = range(1, 4)  # a merge takes two: a tree must be cut first
# Draws can repeat a scenario or run into a dead end, so there are some to spare.
DRAWS_PER_SCENARIO = 2
MIN_DRAWS = 100
# The kinds of move that a protocol lists under another name.
PROTOCOL_MOVES = {
    "client-move": "detach",
    "publisher-move": "detach-publisher",
    "crash-durable": "crash",
    "crash-volatile": "crash",
}


def repeats_old_seed(old_options: Iterable[str], new_options: Iterable[str]) -> bool:
    """Return whether to draw the scenarios of release 0.2.0, which have budgets of free moves.

    A command line that names its seed relies on getting the same scenarios again. So it does if it
    has one of `old_options`, unless it asks for more with one of `new_options`.
    """
    flags = given_options(old_options)
    if not flags or given_options(new_options):
        return False
    report.warn(
        f"note: with {flags[0]} alone, --generate repeats the scenarios of 0.2.0, without"
        " partitions or merges; add --moves 1-3 to get them"
    )
    return True


def with_default_moves(bounds: EnumerationBounds, protocols: Sequence[str]) -> EnumerationBounds:
    """Return the bounds with the generator's defaults for `--kinds` and `--moves`, if not given."""
    if not given_options(["kinds"]):
        supported = {move for name in protocols for move in KNOWN_PROTOCOLS[name].moves}
        names = {kind: PROTOCOL_MOVES.get(KINDS[kind], KINDS[kind]) for kind in bounds.kinds}
        bounds = replace(bounds, kinds=tuple(kind for kind in names if names[kind] in supported))
    if not given_options(["moves"]):
        counts = DEFAULT_MOVES if bounds.kinds else (0,)
        sizes = tuple(replace(size, moves=moves) for size in bounds.sizes for moves in counts)
        bounds = replace(bounds, sizes=sizes)
    return bounds


def draw_scenarios(
    bounds: EnumerationBounds, count: int, seed: int, hypothesis: bool = True
) -> list[Scenario]:
    """Return up to `count` distinct scenarios. Raises BoundsError or EngineSetupError."""
    from roamcheck.checker.explorer.enumeration.drawing import Choose, draw_candidate

    draw: Callable[[Choose], Candidate | None] = partial(draw_candidate, bounds=bounds)
    draws = max(MIN_DRAWS, DRAWS_PER_SCENARIO * count)
    random = Random(seed)
    if hypothesis:
        drawn = import_hypothesis_guide().generate_examples(draw, draws, seed)
    else:
        drawn = [draw(random.randrange) for _ in range(draws)]
    candidates = [candidate for candidate in dict.fromkeys(drawn) if candidate is not None]
    if not candidates:
        raise BoundsError(
            "--generate found no scenario that can fire all its moves; change the sizes or --kinds"
            " (a merge needs two trees, or a link-down first)"
        )
    if len(candidates) < count:
        report.warn(f"warning: --generate found only {len(candidates):,} scenarios in these bounds")
    # Hypothesis starts with the simplest choices, so the first ones would all be alike.
    chosen = sorted(random.sample(range(len(candidates)), min(count, len(candidates))))
    return [
        to_scenario(candidates[k], f"generated-{number:06}", scenario_title(candidates[k]))
        for number, k in enumerate(chosen, 1)
    ]
