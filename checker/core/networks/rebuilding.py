"""Call the model's function again, with other draws or set orders, and compare the networks."""

from __future__ import annotations

import builtins
import io
import os
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import fields
from functools import partial
from opcode import opmap
from random import Random
from types import FrameType
from typing import Any, override

from roamcheck.checker.support.output import HandlerOutput
from roamcheck.checker.verdicts.failures import summarize
from roamcheck.model.network import Network
from roamcheck.nodes.analysis.import_values import (
    ITERATING,
    POSITIONAL,
    PRINTING,
    SET_ORDER,
)
from roamcheck.nodes.calls.built_sets import sampled_order
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.guards.barrier import contained
from roamcheck.nodes.guards.reachability import GLOBAL_RANDOM, Scan
from roamcheck.nodes.guards.shared_state import is_declared
from roamcheck.nodes.guards.varying_reads import Reads, is_hashed_text
from roamcheck.nodes.objects.freezing import freeze
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.support.inspection import is_module

# The words of a generator's state that give the outputs 0 and 2**32 - 1. The first two reruns begin
# with a series of these, and so take both sides of `random() < 0.001`.
EXTREME_WORDS = (0, 0x12DD9BB3)
EXTREME_DRAWS = 400  # of the state's 624 words; the rest let a loop that rejects values end
GET_ITER = opmap["GET_ITER"]
ORDER_READERS = {*ITERATING, *POSITIONAL, *PRINTING, "min", "max", "sorted", "popitem", "broadcast"}


class Rerun(Reads):
    """A further call of the function, with variant `number` of the orders, or else of the draws."""

    def __init__(self, first: Reads, number: int, varies_order: bool) -> None:
        super().__init__()
        self.first = first
        self.number = number
        self.varies_order = varies_order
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
        stubs: list[tuple[object, str, Any]] = [
            (builtins, "open", self.open),
            (io, "open", self.open),
        ]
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
