"""Record which choices lead to each outcome of a step, and whether chance makes them.

Chance decides a random draw. The scheduler decides everything else, such as `choose` and the order
of a set, and knows all earlier draws. The order of the choices matters: a jammer that picks its
channel before the radio draws one loses in the end, and a jammer that picks afterwards wins. So the
choices of an action form a game tree, in which a `ChoicePath` leads from the root to an outcome.

Whatever is not recorded is left to the scheduler, which cannot make a property hold.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Hashable, Iterable
from enum import IntEnum
from typing import Any, NamedTuple


class Chooser(IntEnum):
    """Who makes a choice. The later a member, the more of a draw's values the search has tried."""

    SCHEDULER = 0
    PARTLY_TRIED_DRAW = 1
    DRAW = 2


class Choice(NamedTuple):
    width: int  # the number of options
    chooser: Chooser = Chooser.SCHEDULER
    context: Hashable = None  # what the scheduler has decided without a `Choice`, such as the call


class Fork(NamedTuple):
    """A choice in a tree, with a subtree for each option."""

    chooser: Chooser
    options: frozenset[Tree]


type ChoicePath = tuple[tuple[Choice, int], ...]  # each choice, with the option taken
# The outcomes and forks among which the scheduler picks. The empty tree defers the event.
type Tree = frozenset[Hashable]
NO_CHOICE: tuple[ChoicePath, ...] = ((),)


class Reached(tuple[Any, Any]):
    """A handler's outcome, a pair of a state and sends, with the `paths` that lead to it."""

    paths: tuple[ChoicePath, ...]


def reached(outcome: tuple[Any, Any], paths: Iterable[ChoicePath]) -> Reached:
    result = Reached(outcome)
    result.paths = (*paths,) or NO_CHOICE
    return result


def extended(paths: tuple[ChoicePath, ...], outcome: tuple[Any, Any]) -> tuple[ChoicePath, ...]:
    """Return the paths that take one of `paths`, and then lead a further handler to `outcome`."""
    if type(outcome) is not Reached:
        return paths
    return tuple(first + second for first in paths for second in outcome.paths)


def tree_of(paths: Iterable[tuple[ChoicePath, Hashable]]) -> Tree:
    """Return the tree of these paths, each with its outcome. An option without a path defers."""
    outcomes = []
    rests = defaultdict[Choice, dict[int, list[tuple[ChoicePath, Hashable]]]](dict)
    for path, outcome in paths:
        if path:
            choice, option = path[0]
            rests[choice].setdefault(option, []).append((path[1:], outcome))
        else:
            outcomes.append(outcome)
    for choice, by_option in rests.items():
        options = frozenset(tree_of(by_option.get(k, ())) for k in range(choice.width))
        if len(options) == 1 and all(options):  # the choice makes no difference
            outcomes.extend(*options)
        else:
            outcomes.append(Fork(choice.chooser, options))
    return frozenset(outcomes)


def riskless(tree: Tree, exits: Container[Any], fair: Chooser) -> set[Any] | None:
    """Return the outcomes that the scheduler can allow without any risk of one of the `exits`.

    Returns None if it cannot avoid that risk. Chance makes the choices from `fair` upwards. To
    defer the event changes nothing, and so is no risk.
    """
    safe: list[set[Any]] = []
    for branch in tree:
        if isinstance(branch, Fork):
            parts = [riskless(option, exits, fair) for option in branch.options]
            if branch.chooser < fair or None not in parts:
                safe += [part for part in parts if part is not None]
        elif branch not in exits:
            safe.append({branch})
    return set().union(*safe) if safe or not tree else None
