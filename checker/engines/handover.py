"""Decide when the memoized search hands over to the compiled engine, and when that hands back.

The rules read only counts, and only at fixed numbers of states. So a check takes the same path, and
gives the same output, on every machine. The constants are near the points at which both engines
need the same time for the models of `benchmarks/speed_cases.py`.
"""

from __future__ import annotations

import logging
import sys
from functools import cache, partial
from typing import Any

from roamcheck import native
from roamcheck.checker.support.interrupts import defer_interrupts
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.verdicts.verdict import LIVENESS_KINDS, Exploration
from roamcheck.model.interface import Model

from .context import SearchContext
from .memoized.engine import MemoizedSearch

LOG = logging.getLogger("roamcheck")
# The compiled engine imports NumPy and has a fixed cost per BFS level, so it pays only if many
# states are left and the levels are wide. A long queue of unexpanded states indicates both. The
# more states a search has found, the shorter a queue suffices.
MIN_STATES_TIMES_QUEUE = 400_000_000
# A state counts this many times if the search records its edges or renames it, which is not native.
SLOW_STATE_WEIGHT = 8
# A value or an evaluated step costs the compiled engine more, by what it saves on this many states.
STATES_PER_TABLE_ENTRY = 5
STATES_PER_LEVEL = 200  # likewise for a BFS level, whatever its width
MAX_DISCOUNTED_STATES = 1_000_000  # beyond that, the states need too much memory in Python
DECISION_INTERVAL = 1_000  # states
MIN_COMPILED_LEVELS = 100  # beyond the hand-over, before a search can be too narrow
# A queue above this share of all states predicts a much larger model. That is tested at the given
# fraction of a fixed hand-over point.
LONG_QUEUE_RATIO = 0.45
EARLY_DECISION_RATIO = 0.3
MAX_ATTEMPT_MEMORY = 0.25  # of `max_memory`; the states of a reduced search cannot spill to disk
STATE_BYTES = 150  # of a state in the memoized search, besides its slots
SLOT_BYTES = 8


def states_that_fit(model: Model, max_memory: int | None) -> int:
    """Return how many states a search in Python may keep, since it cannot spill them."""
    if max_memory is None:
        return sys.maxsize
    state_bytes = STATE_BYTES + SLOT_BYTES * len(model.layout.slots)
    return int(max_memory * MAX_ATTEMPT_MEMORY / state_bytes)


def state_weight(model: Model, context: SearchContext) -> int:
    has_liveness = any(prop.kind in LIVENESS_KINDS for prop in model.properties)
    is_slow = has_liveness or model.semantics.has_move_budget or context.symmetry is not None
    return SLOW_STATE_WEIGHT if is_slow else 1


def queue_length(search: MemoizedSearch) -> int:
    """Return the number of states that are not fully expanded."""
    return len(search.states) - search.origin[-1]


def hand_over() -> int | None:
    """Return None, which hands over. Without the kernels, return a milestone that never comes."""
    if native.is_built():
        return None
    note_missing_kernels()
    return sys.maxsize


@cache  # one command may run many searches
def note_missing_kernels() -> None:
    LOG.warning("note: large searches stay in Python, which is slower: %s", native.why_missing())


def can_validate_steps() -> bool:
    """Return whether `--debug` can select the compiled engine. If not, say what is left out."""
    if not native.is_built():
        note_unvalidated_steps()
    return native.is_built()


@cache
def note_unvalidated_steps() -> None:
    LOG.warning("note: --debug does not validate footprints here: %s", native.why_missing())


def hand_over_if_wide(search: MemoizedSearch) -> int | None:
    """Return the number of states at which to decide again, or None to hand over now."""
    states = len(search.states)
    if states >= states_that_fit(search.model, search.context.max_memory):
        return hand_over()
    weighted = state_weight(search.model, search.context) * states
    entries = len(search.values) + sum(search.evaluated)
    cost = STATES_PER_TABLE_ENTRY * entries + STATES_PER_LEVEL * len(search.levels)
    discount = min(cost, MAX_DISCOUNTED_STATES)
    if max(0, weighted - discount) * queue_length(search) >= MIN_STATES_TIMES_QUEUE:
        return hand_over()
    return states + DECISION_INTERVAL


class TooNarrow(Exception):
    """The compiled engine's levels have cost more than this number of states does in Python."""


def hand_back_if_narrow(depth: int, width: int, max_states: int, levels: int, states: int) -> None:
    """Raise TooNarrow well beyond `depth`, if the average level has fewer than `width` states."""
    if levels > depth + MIN_COMPILED_LEVELS and states < min(width * levels, max_states):
        raise TooNarrow(states)


def explore_compiled(
    model: Model,
    options: EngineOptions,
    *,
    search: MemoizedSearch | None,
    hand_back_after: int | None,
    context: SearchContext,
    **keywords: Any,
) -> Exploration:
    """Run the compiled engine on the tables of `search`.

    Raises TooNarrow, but only beyond the depth `hand_back_after`.
    """
    context.findings.publish(is_urgent=True)  # it needs time to find the violations again
    with defer_interrupts():  # an interrupted import would leave NumPy half loaded
        from .compiled import engine as compiled  # slow to import
        from .compiled.tables.value_table import Memos
    if search is not None:
        keywords["memos"] = Memos(search, search.predicates)
    if hand_back_after is not None:
        max_states = min(states_that_fit(model, options.max_memory), MAX_DISCOUNTED_STATES)
        width = STATES_PER_LEVEL // state_weight(model, context)
        keywords["on_level"] = partial(hand_back_if_narrow, hand_back_after, width, max_states)
    return compiled.explore(model, options, context=context, **keywords)


def hand_over_by(search: MemoizedSearch, limit: int) -> None:
    """Make the search hand over at `limit` states, or earlier if it will clearly get there."""

    def decide(search: MemoizedSearch) -> int | None:
        states = len(search.states)
        is_wide = queue_length(search) >= LONG_QUEUE_RATIO * states
        return hand_over() if states >= limit or is_wide else limit

    if search.max_states is None or search.max_states > limit:
        search.milestone = int(EARLY_DECISION_RATIO * limit)
        search.on_milestone = decide
