"""Decide when a search should switch between the Python engine and the compiled engine.

A search starts in the Python engine (`memoized/`), which has little overhead. It hands over to the
compiled engine if the model looks large. That engine hands the search back if the levels of its
breadth-first search are too narrow to repay its fixed cost per level.

The rules read no clock. They read only counts, at fixed numbers of states (`search.threshold`). So
a check gives the same output on every machine. The constants are near the points at which both
engines need the same time for the models of `benchmarks/speed_cases.py`.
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
# Hand over once (states found) * (states still to expand) reaches this number. The compiled engine
# imports NumPy and has a fixed cost per BFS level, so it pays only if many states are left and the
# levels are wide. A long queue indicates both.
MIN_STATES_TIMES_QUEUE = 400_000_000
# In the hand-over rule, a state counts this many times if the search records its edges or applies
# symmetry, since both are slow in Python.
SLOW_STATE_WEIGHT = 8
# Each new value or step evaluation costs the compiled engine extra time. That engine needs this
# many states to win the time back.
STATES_PER_TABLE_ENTRY = 5
# The compiled engine needs this many states in a BFS level to repay the level's fixed cost.
STATES_PER_LEVEL = 200
# The most states that the compiled engine's estimated overhead may count for. Without this cap, a
# large search could stay in Python and take too much memory.
MAX_DISCOUNTED_STATES = 1_000_000
DECISION_INTERVAL = 1_000  # the number of states between two decisions
MIN_COMPILED_LEVELS = 100  # the compiled engine runs this many further levels before handing back
# `hand_over_by` decides early, at EARLY_DECISION_RATIO of its state limit. It hands over then if at
# least LONG_QUEUE_RATIO of the states are unexpanded, since the model is probably much larger.
LONG_QUEUE_RATIO = 0.45
EARLY_DECISION_RATIO = 0.3
MAX_ATTEMPT_MEMORY = 0.25  # the fraction of `max_memory` for states in Python, which cannot spill
STATE_BYTES = 150  # the size of a state in the Python engine, plus SLOT_BYTES per state variable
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
    """Return None, which tells the search to hand over to the compiled engine.

    If that engine is not built, return `sys.maxsize`: a threshold that is never reached.
    """
    if native.is_built():
        return None
    note_missing_kernels()
    return sys.maxsize


@cache  # one command may run many searches
def note_missing_kernels() -> None:
    LOG.warning("note: large searches stay in Python, which is slower: %s", native.why_missing())


def can_validate_steps() -> bool:
    """Return whether the compiled engine, which `--debug` needs, is built. If not, log a note."""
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
    """Raised to return a search to Python, because its BFS levels hold too few states.

    The argument is the number of states that the compiled engine has found.
    """


def hand_back_if_narrow(depth: int, width: int, max_states: int, levels: int, states: int) -> None:
    """Raise TooNarrow if the average BFS level has fewer than `width` states.

    This applies only after `depth` + MIN_COMPILED_LEVELS levels, and below `max_states` states.
    """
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
    """Run the compiled engine, reusing the memo tables of `search` if that is given.

    If `hand_back_after` is set, the search may raise TooNarrow beyond that depth.
    """
    context.recorder.publish(is_urgent=True)  # the new engine takes time to refind the violations
    with defer_interrupts():
        # Import here, since an interrupted import would leave NumPy half loaded.
        from .compiled import engine as compiled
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
        search.threshold = int(EARLY_DECISION_RATIO * limit)
        search.on_threshold = decide
