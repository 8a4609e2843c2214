"""Doubt a network that differs if its function gets other draws, or other orders of its sets.

No handler runs that code, so a search explores only the one network that it has returned. The first
call is watched. If it reads nothing that varies, which is usual, it stays the only one. Otherwise
the function is called again, behind the barrier, and the networks are compared.
"""

from __future__ import annotations

import builtins
import io
import os
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, suppress
from dataclasses import fields
from functools import partial
from opcode import opmap
from random import Random
from types import FrameType
from typing import Any, override

from roamcheck.checker.support.output import HandlerOutput
from roamcheck.model.network import Network
from roamcheck.nodes.analysis.import_values import (
    ITERATING,
    OBSERVED,
    POSITIONAL,
    PRINTING,
    SET_ORDER,
)
from roamcheck.nodes.analysis.origins import format_places
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.guards.barrier import contained
from roamcheck.nodes.guards.reachability import GLOBAL_RANDOM, Scan
from roamcheck.nodes.guards.shared_state import is_declared
from roamcheck.nodes.guards.varying_reads import Reads, is_hashed_text
from roamcheck.nodes.support.inspection import is_module
from roamcheck.nodes.values.set_order import SORT_OR_LIST
from roamcheck.nodes.warning_codes import Code, CodedWarning
lazy from roamcheck.checker.verdicts.failures import summarize
lazy from roamcheck.nodes.analysis.import_flow import ImportFlow
lazy from roamcheck.nodes.analysis.syntax_trees import parse_functions
lazy from roamcheck.nodes.calls.built_sets import sampled_order
lazy from roamcheck.nodes.guards.import_reads import Reader
lazy from roamcheck.nodes.objects.freezing import freeze
lazy from roamcheck.nodes.objects.references import References

MOST_ORDERS = 12  # sorted, reversed, and then rotated
OTHER_DRAWS = 12
# The words of a generator's state that give the outputs 0 and 2**32 - 1. The first two reruns begin
# with a series of these, and so take both sides of `random() < 0.001`.
EXTREME_WORDS = (0, 0x12DD9BB3)
EXTREME_DRAWS = 400  # of the state's 624 words; the rest let a loop that rejects values end
GET_ITER = opmap["GET_ITER"]
ORDER_READERS = {*ITERATING, *POSITIONAL, *PRINTING, "min", "max", "sorted", "popitem", "broadcast"}
DRAW_LATER = "draw in a node's __init__, or pass fixed values"

type Build = Callable[[Mapping[str, object]], Network]


class Rerun(Reads):
    """A further call of the function, with variant `number` of the orders, or else of the draws."""

    def __init__(self, first: Reads, number: int, varies_order: bool) -> None:
        super().__init__()
        self.first, self.number, self.varies_order = first, number, varies_order
        self.redrawn: set[Random] = set()
        self.rng = Random(number)
        self.discarded: set[str] = set()  # the files that the function believes it has written

    @override
    def was_seeded(self, generator: Random) -> bool:
        return self.first.is_seeded.get(generator, False)

    @override
    def on_draw(self, frame: FrameType, generator: Random) -> None:
        super().on_draw(frame, generator)
        if generator not in self.redrawn and not self.varies_order:
            self.redrawn.add(generator)
            words = [self.rng.getrandbits(32) for _ in range(624)]
            if self.number < len(EXTREME_WORDS):
                words[:EXTREME_DRAWS] = [EXTREME_WORDS[self.number]] * EXTREME_DRAWS
            generator.setstate((Random.VERSION, (*words, 0), None))

    @override
    def ordered(self, members: list[Any]) -> Iterator[Any] | None:
        if not self.varies_order:
            return None
        members.sort(key=repr)
        ranks = sampled_order(len(members), self.number % (len(members) + 1))
        return iter([members[rank] for rank in ranks])

    def open(self, real: Any, file: Any, mode: str = "r", *rest: Any, **options: Any) -> Any:
        """Stand in for `open`. Discard what is written, since the first call has written it."""
        if "w" in mode or "a" in mode:
            self.discarded.add(str(file))
            file = os.devnull
        elif str(file) in self.discarded:
            raise OSError(f"it reads {file} after writing it")
        return real(file, mode, *rest, **options)

    def hash(self, real: Callable[[object], int], value: object) -> int:
        """Stand in for `hash`, as in another process."""
        if not is_hashed_text(sys._getframe(1), value):
            return real(value)
        self.note(sys._getframe(1), "hash")
        return real((value, self.number))

    def network(self, build: Callable[[], Network]) -> Network:
        """Return `build()`, whose output is hidden, and which cannot change the outside world."""
        stubs = [(builtins, "open", self.open), (io, "open", self.open)]
        stubs += [] if self.varies_order else [(builtins, "hash", self.hash)]
        with contained(), HandlerOutput().diverted(), ExitStack() as undo:
            for generator in {GLOBAL_RANDOM, *self.first.states}:
                undo.callback(generator.setstate, generator.getstate())
            for generator, state in self.first.states.items():
                generator.setstate(state)
            for module, name, stub in stubs:
                undo.callback(setattr, module, name, getattr(module, name))
                setattr(module, name, partial(stub, getattr(module, name)))
            return self.run(build)


class Variables(Scan):
    """Lists the globals, class attributes and closure variables that code can read, with values."""

    @override
    def add_variable(self, path: str, value: object) -> None:
        super().add_variable(path, value)
        self.variables.append((path, value))  # `Scan` leaves out numbers and texts


def built_with_warnings(
    build: Build, params: Mapping[str, object]
) -> tuple[Network, list[CodedWarning]]:
    """Return `build(params)`, and a warning if another process may build another network."""
    unchanged = copied(dict(params))  # the function may change its arguments
    first, numpy_before = Reads(), numpy_state()
    network = first.run(partial(build, params))
    found = [(cause, place) for cause, place in first.found if cause not in network.harmless]
    draws = [(cause, place) for cause, place in found if cause != SET_ORDER]
    orders = [(cause, place) for cause, place in found if cause == SET_ORDER]
    if numpy_state() != numpy_before and not draws:
        draws.append(("numpy.random", ""))
    compare = partial(difference, network, lambda: build(copied(unchanged)), first)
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


def difference(
    network: Network,
    rebuild: Callable[[], Network],
    first: Reads,
    reads: list[tuple[str, str]],
    count: int,
) -> str | None:
    """Return why `network` may depend on `reads`, or None if `count` reruns build it again."""
    unrepeated = {read for read in reads if first.found.get(read)}
    try:
        expected = contents(network)
        for number in range(count):
            rerun = Rerun(first, number, varies_order=reads[0][0] == SET_ORDER)
            if contents(rerun.network(rebuild)) != expected:
                return "another gives another network"
            unrepeated -= rerun.found.keys()
    except Exception as error:
        return f"a further call, to try another, failed ({summarize(error)})"
    return "a cache keeps others from being tried" if unrepeated else None


def contents(network: Network) -> Counter[object]:
    """Encode a network, and the variables that its nodes read, as a multiset of parts.

    The order of its nodes, links and properties makes no difference. That of `moves` does.
    """
    nodes = network.distinct_nodes()
    kinds = [node.kind if type(node) is Blueprint else type(node) for node in nodes]
    scan = Variables(partial(is_declared, network.harmless), lazy_beyond=kinds)
    scan.add("", tuple(kinds))
    parts: list[object] = [
        (path, value)
        for path, value in dict(scan.variables).items()
        if not (callable(value) or is_module(value) or scan.is_harmless(path))
    ]
    for start in network.initial_nodes():
        named = sorted(start.items())
        parts.append([(n, vars(node) if type(node) is Blueprint else node) for n, node in named])
    for name in {field.name for field in fields(network)} - {"nodes"}:
        value = getattr(network, name)
        if name in ("moves", "latency") or not isinstance(value, list | tuple):
            parts.append((name, value))
        else:
            is_group = name in ("links", "symmetric")
            parts += [(name, frozenset(each) if is_group else each) for each in value]
    # The order of a dict cannot show if the nodes' code has no loop, and calls nothing that has.
    has_loops = any(
        GET_ITER in code.co_code[::2] or not ORDER_READERS.isdisjoint(code.co_names)
        for code, _ in scan.code.values()
        if code.co_name != "__post_init__"
    )
    encode = partial(freeze, unordered=not has_loops, copies_containers=True, lenient=True)
    # Each part gets its own names, since the function may define its classes anew.
    return Counter(encode(part, References()).form for part in parts)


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
        return repr(sys.modules["numpy.random"].get_state())
    return None
