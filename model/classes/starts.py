"""Give a network an initial state for each order of the sets that its constructors read.

`self.peers = list(set(names))` may give each real process another list. A timer that a constructor
sets to a drawn length adds a state too, in which it has its range. Most constructors do neither,
and never need this module.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Sequence
from itertools import islice, product
from math import prod
from typing import NamedTuple

from roamcheck.nodes.calls.built_sets import BuiltOrders
from roamcheck.nodes.calls.reordering import in_built_orders
from roamcheck.nodes.outcomes import HandlerCall

from .calls import ChoiceCall, Choices, NodeDefinition, NodeFailure, member_order, with_orders
from .table import Derivation, LocalState, LocalStateTable, Ran, Result, may_have_range, result_key

MAX_STARTS = 256  # of a network; each multiplies its states


class Starts(NamedTuple):
    """The states in which one node may begin, in an order that is the same in every process."""

    states: list[LocalState]
    places: set[str]  # where its constructor reads a set


def node_starts(table: LocalStateTable, definition: NodeDefinition) -> Starts:
    """Run a constructor in every order of its sets. Its exceptions propagate."""
    call = HandlerCall(definition.name, "__init__")
    places: set[str] = set()
    drawing: list[ChoiceCall] = []

    def construct(built: BuiltOrders) -> Sequence[Result]:
        def run(choices: Choices) -> Ran:
            way = Derivation(None, call, with_orders(choices, built))
            effects, result = table.run(definition, way, is_guarded=False)
            places.update(place for place, _, _ in effects.loops)
            table.note_large_sets(effects)
            if may_have_range(effects):
                drawing.append(effects)
            return effects, result

        table.sampled_now.clear()
        results = table.all_results(call, run, run(()))  # its only choices are set orders
        built.runs = len(results)
        if len({*map(result_key, results)}) > 1:
            table.doubt(table.sampled_now, results)
        return results

    seen = BuiltOrders(member_order(definition))
    results = construct(seen)
    if seen.loops:
        is_thorough = not definition.guards.samples_set_orders
        found = in_built_orders(
            construct, result_key, seen, results, may_branch=True, is_thorough=is_thorough
        )
        results = found.results
        table.doubt(found.doubted, results)
        table.unsettled |= found.unsettled
    states = []
    for result in filter(None, results):
        if isinstance(result, NodeFailure):
            raise result.error
        states.append(result.state)
    if drawing:
        states += (each.state for each in table.with_ranges(None, call, drawing))
    return Starts([*dict.fromkeys(states)], places | {place for place, _, _ in seen.loops})


def network_starts(
    table: LocalStateTable, starts: Mapping[str, Starts], key: Callable[[LocalState], Hashable]
) -> list[dict[str, LocalState]]:
    """Return each choice of a state for every node. States with the same `key` count as one.

    If there are too many choices, only one node at a time departs from its first state.
    """
    options: dict[str, list[LocalState]] = {}
    for name, each in starts.items():
        distinct: dict[Hashable, LocalState] = {}
        for state in each.states:
            distinct.setdefault(key(state), state)
        options[name] = [*distinct.values()]
    if prod(map(len, options.values())) <= MAX_STARTS:
        return [dict(zip(options, each, strict=True)) for each in product(*options.values())]
    table.unsettled.update(*(starts[name].places for name in options if options[name][1:]))
    first = {name: states[0] for name, states in options.items()}
    others = (first | {name: state} for name in options for state in options[name][1:])
    return [first, *islice(others, MAX_STARTS - 1)]
