"""Find every outcome of a nondeterministic handler, by rerunning it with each possible choice.

A choice is a call of `choose`, or the order of iteration over a set. `calls.py` runs one choice
sequence. Most handlers make no choice.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.values.set_order import SORT_OR_LIST, order_error

from .calls import MAX_CHOICES, MAX_RUNS, ChoiceCall, Choices

SAMPLED_RUNS = 50  # of the set orders in one call, in a hunt


def all_choices[T](
    call: HandlerCall,
    run: Callable[[Choices], tuple[ChoiceCall, T]],
    first: tuple[ChoiceCall, T],
    sampled: set[str],
) -> Sequence[T]:
    """Run a handler once for each sequence of its choices, and return all the results.

    `run(choices)` runs the handler with the given options for its first choices. It returns the
    finished call, which knows the untried options, and a result. The result is None if the handler
    deferred its event by returning LATER. `first` is the value of `run(())`.

    If set orders alone need too many runs, a sample is run, and their places are added to
    `sampled`. Raises ModelError if other choices need too many, or if the order of a set decides
    whether the handler must defer.
    """
    sequences: list[Choices] = [()]
    results = []
    runs: list[ChoicePath] = []
    most_orders = SAMPLED_RUNS if first[0].definition.guards.samples_set_orders else MAX_RUNS
    for choices in sequences:  # the list grows during the loop
        finished, result = run(choices) if choices else first
        results.append(result)
        picks = choices + (0,) * (len(finished.widths) - len(choices))
        runs.append(ChoicePath(picks, finished.order_choices, defers=result is None))
        sequences += finished.alternatives()
        if len(sequences) > most_orders and all(len(r.order_choices) == len(r.picks) for r in runs):
            sampled.update(place for place, _, _ in finished.loops)
            # Each loop takes its k-th remaining member, so that every member comes first once.
            sequences = [(k,) * MAX_CHOICES for k in range(1, max(finished.widths))]
            results += [run(choices)[1] for choices in sequences]
            if None in results and any(result is not None for result in results):
                raise order_error(call, "which decides whether it returns LATER")
            return results
        if len(sequences) > MAX_RUNS:
            raise ModelError(
                f"{call} has more than {MAX_RUNS:,} combinations of choices and set orders; choose"
                f" among fewer options, and {SORT_OR_LIST}"
            )
    # Refuse a handler that always returns LATER under some order of a set, since its event could be
    # blocked for ever. Returning LATER for only some results of `choose` is fine.
    if len({run.defers for run in runs}) > 1 and may_block(runs):
        raise order_error(call, "which decides whether it returns LATER")
    return results


class ChoicePath(NamedTuple):
    """The choices that one run of a handler made."""

    picks: Choices
    order_choices: set[int]  # the positions in `picks` that chose a set order
    defers: bool  # whether the run returned LATER


def may_block(runs: Sequence[ChoicePath], position: int = 0) -> bool:
    """Return whether some order of the sets makes the handler defer, whatever `choose` returns.

    The runs form a tree of choices, and agree before `position`. A choice of set order blocks if
    any of its branches blocks. A `choose` blocks only if all its branches do.
    """
    if len(runs) == 1:  # a leaf of the tree
        return runs[0].defers
    branches: dict[int, list[ChoicePath]] = {}
    for run in runs:
        branches.setdefault(run.picks[position], []).append(run)
    combine = any if position in runs[0].order_choices else all
    return combine(may_block(branch, position + 1) for branch in branches.values())
