"""Doubt a network that differs if its function gets other draws, or other orders of its sets.

No handler runs that code, so a search explores only the one network that it has returned. The first
call is watched. If it reads nothing that varies, which is usual, it stays the only one. Otherwise
the function is called again, behind the barrier, and the networks are compared.
"""

from __future__ import annotations

import pickle
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from roamcheck.model.network import Network
from roamcheck.nodes.analysis.import_values import OBSERVED, SET_ORDER
from roamcheck.nodes.analysis.origins import format_places
from roamcheck.nodes.guards.shared_state import is_declared
from roamcheck.nodes.guards.varying_reads import Reads
from roamcheck.nodes.values.set_order import SORT_OR_LIST
from roamcheck.nodes.warning_codes import Code, CodedWarning
lazy from roamcheck.nodes.analysis.import_flow import ImportFlow
lazy from roamcheck.nodes.analysis.syntax_trees import parse_functions
lazy from roamcheck.nodes.guards.import_reads import Reader

lazy from .rebuilding import difference

MOST_ORDERS = 12  # sorted, reversed, and then rotated
OTHER_DRAWS = 12
DRAW_LATER = "draw in a node's __init__, or pass fixed values"

type Build = Callable[[Mapping[str, object]], Network]


def built_with_warnings(
    build: Build, params: Mapping[str, object]
) -> tuple[Network, list[CodedWarning]]:
    """Return `build(params)`, and a warning if another process may build another network."""
    unchanged = copied(dict(params))  # the function may change its arguments
    numpy_before = numpy_state()
    first = Reads()
    network = first.run(partial(build, params))
    found = [(cause, place) for cause, place in first.found if cause not in network.harmless]
    draws = [(cause, place) for cause, place in found if cause != SET_ORDER]
    orders = [(cause, place) for cause, place in found if cause == SET_ORDER]
    if numpy_state() != numpy_before and not draws:
        draws.append(("numpy.random", ""))

    def compare(reads: list[tuple[str, str]], count: int) -> str | None:
        return difference(network, lambda: build(copied(unchanged)), first, reads, count)

    warnings = [*draws_from_import(first, network)]
    if draws and (why := compare(draws, OTHER_DRAWS)):
        calls = format_places(f"{cause}() at {place}" if place else cause for cause, place in draws)
        text = f"the model's function uses {calls}, and only one outcome was checked, though {why}"
        warnings.append(CodedWarning(Code.UNEXPLORED_RANDOM, f"{text}; {DRAW_LATER}"))
    elif orders and (why := compare(orders, min(first.largest_set + 1, MOST_ORDERS))):
        text = (
            f"a set is iterated at {format_places(place for _, place in orders)} while the network"
            f" is built, and only one order was checked, though {why}; {SORT_OR_LIST}"
        )
        warnings.append(CodedWarning(Code.SET_ORDER, text))
    return network, warnings


def draws_from_import(first: Reads, network: Network) -> Iterator[CodedWarning]:
    """Yield a warning for each global that the function uses, if the import has drawn its value."""
    causes = (c for in_file in OBSERVED.values() for at_place in in_file.values() for c in at_place)
    if not any(cause.startswith("random.") for cause in causes):
        return
    flow = ImportFlow()
    for namespace in first.code.values():
        flow.module(namespace)
    reader = Reader(flow, {}, partial(is_declared, network.harmless))
    for source in reader.sources_read(parse_functions(first.code.items())[0]):
        if "random" in source.cause:
            text = (
                f"the model's function uses {source.variable or 'a value'}, which depends on"
                f" {source.cause} at {source.place}, and only one outcome was checked; {DRAW_LATER}"
            )
            yield CodedWarning(Code.UNEXPLORED_RANDOM, text)


def copied(value: Any) -> Any:
    """Copy nested lists, dicts and sets. Other objects may compare by address, so they stay."""
    if type(value) is dict:
        return {key: copied(part) for key, part in value.items()}
    if type(value) is list:
        return [*map(copied, value)]
    return value.copy() if type(value) is set else value


def numpy_state() -> object:
    """Return the state of NumPy's global generator, whose draws cause no events."""
    with suppress(KeyError):
        return pickle.dumps(sys.modules["numpy.random"].get_state())  # `==` fails on its array
    return None
