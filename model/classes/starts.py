"""Give a network an initial state for each order of the sets that its constructors read.

`self.peers = list(set(names))` may give each real process another list. Most constructors read no
set, and never need this module.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from itertools import product
from math import prod
from typing import NamedTuple

from roamcheck.nodes.calls.built_sets import BuiltOrders
from roamcheck.nodes.calls.reordering import in_built_orders
from roamcheck.nodes.outcomes import HandlerCall

from .all_choices import all_choices
from .calls import NodeDefinition, NodeFailure, Tape, member_order, with_orders
from .table import Derivation, LocalState, LocalStateTable, Ran, Result, result_key

MAX_STARTS = 256  # of a network; each multiplies its states


class Starts(NamedTuple):
    """The states in which one node may begin, in an order that is the same in every process."""

    states: list[LocalState]
    places: set[str]  # where its constructor reads a set


def node_starts(table: LocalStateTable, definition: NodeDefinition) -> Starts:
    """Run a constructor in every order of its sets. Its exceptions propagate."""
    call = HandlerCall(definition.name, "__init__")
    places: set[str] = set()

    def construct(built: BuiltOrders) -> Sequence[Result]:
        def run(tape: Tape) -> Ran:
            way = Derivation(None, call, with_orders(tape, built))
            effects, result = table.run(definition, way, is_guarded=False)
            places.update(place for place, _, _ in effects.loops)
            table.note_large_sets(effects)
            return effects, result

        table.sampled_now.clear()
        results = all_choices(call, run, run(()))  # a constructor's only choices are set orders
        built.runs = len(results)
        if len({*map(result_key, results)}) > 1:
            table.sampled |= table.sampled_now
        return results

    seen = BuiltOrders(member_order(definition))
    results = construct(seen)
    if seen.loops:
        is_thorough = not definition.guards.samples_set_orders
        found = in_built_orders(
            construct, result_key, seen, results, may_branch=True, is_thorough=is_thorough
        )
        results = found.results
        table.sampled |= found.doubted
        table.unsettled |= found.unsettled
    states = []
    for result in filter(None, results):
        if isinstance(result, NodeFailure):
            raise result.error
        states.append(result.state)
    return Starts([*dict.fromkeys(states)], places | {place for place, _, _ in seen.loops})


def network_starts(
    table: LocalStateTable, starts: Mapping[str, Starts], key: Callable[[LocalState], Hashable]
) -> Iterator[dict[str, LocalState]]:
    """Yield each choice of a state for every node. States with the same `key` count as one.

    If there are too many choices, only one node's state varies, and the other nodes get a warning.
    """
    options = {}
    for name, each in starts.items():
        distinct: dict[Hashable, LocalState] = {}
        for state in each.states:
            distinct.setdefault(key(state), state)
        options[name] = [*distinct.values()]
    if prod(map(len, options.values())) > MAX_STARTS:
        for name in [name for name in options if options[name][1:]][1:]:
            del options[name][1:]
            table.sampled |= starts[name].places
    for states in product(*options.values()):
        yield dict(zip(options, states, strict=True))
