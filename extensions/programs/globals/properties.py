"""Decide which program's version of a global a property sees, and swap that version in.

A property takes nodes as its parameters. Each program's version of an owned global is in
`_loop.globals`. Between steps, the global has its value from import time. A property that saw this
value could hold wrongly.

A property that takes one program sees that program's versions. If it takes several, each global
that it reads must belong to exactly one of them, or the check ends with an error. For example,
`a.store.size()` sees a's version of whatever `size` reads. A global that the property names
directly belongs to the program that changed it.

Two analyses find the globals that a property reads. `Reach` inspects code, and finds what any call
might read. `Reads`, in `reads.py`, starts from the code that one call really ran, and so finds far
less.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from functools import partial
from types import CodeType, FunctionType
from typing import Any, override

from roamcheck.model.acyclic import acyclic_parts
from roamcheck.model.compiler.predicates.properties import function_label
from roamcheck.nodes.analysis.bytecode import nested_code
from roamcheck.nodes.analysis.origins import is_roamcheck
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.guards.reachability import Scan
from roamcheck.nodes.guards.watches import ATOMS
from roamcheck.nodes.snapshot import PropertyCall
from roamcheck.nodes.support.inspection import is_a
from roamcheck.nodes.values.identity import attributes
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.programs.kinds import is_program_type
from roamcheck.programs.runtime.discarded import COPIES

from .loggers import Loggers, leads_to_loggers, names_reader
from .ownership import OwnGlobals, ProgramNode
from .property_clocks import PropertyClocks
from .reads import Found, Observation, Reads
from .variables import Global

# Methods that an operator or a built-in function calls, so that no code names them.
OPERATORS = (
    *("__bool__", "__call__", "__contains__", "__eq__", "__getattr__", "__getitem__"),
    *("__iter__", "__len__", "__str__"),
)
REFLECTION = ("attrgetter", "getattr", "vars", "__dict__")  # may read any attribute


class Reach(Scan):
    """The objects that a property might reach from some code or data, in any call.

    A member of a class or node is followed only if the code names it. Following all methods would
    cover the whole program, and so all its globals.

    The base class takes each (path, value) from `queue`, and calls a `visit_` method. It collects
    the values in `visited`, by address, and the names that the code uses in `attributes`.
    """

    def __init__(self, values: Iterable[object], reader: Reach | None = None) -> None:
        """Walk everything that `values` lead to.

        `reader` is the `Reach` of the code that receives these values. Its names count here too.
        """
        super().__init__(lambda _: False)
        self.attributes = dict(reader.attributes) if reader else {}
        self.reflects: bool = reader is not None and reader.reflects
        self.members: list[tuple[str, object]] = []  # members that no code has named so far
        self.queue.extend(("", value) for value in values)
        self.finish()
        self.names_log_setting: bool = names_reader(self.code.values()) or (
            reader is not None and reader.names_log_setting
        )

    @override
    def visit_class(self, kind: type) -> None:
        """Put a class's members aside until some code names them, and queue its bases."""
        if is_roamcheck(kind):
            return
        self.members += vars(kind).items()
        self.queue.extend(("", base) for base in kind.__bases__ if base is not object)

    @override
    def visit_function(self, function: FunctionType) -> None:
        if acyclic_parts(function):  # this built-in property reads `net.nodes` in unscanned code
            self.add_attribute("nodes")
        super().visit_function(function)

    @override
    def visit_data(self, path: str, value: object) -> None:
        """Visit an object, but put a node's attributes aside until some code names them.

        Skip asyncio's loops and tasks, which lead to everything in the program.
        """
        if is_a(value, Node):
            self.members += [item for item in attributes(value).items() if item[0] != "_loop"]
            self.queue.append((path, type(value)))
        elif not type(value).__module__.startswith(("asyncio.", "_asyncio")) or is_queue(value):
            super().visit_data(path, value)

    @override
    def finish(self) -> None:
        """Walk until nothing new is found. A member's code may name members that were put aside."""
        while self.queue:
            super().finish()
            members, self.members = self.members, []
            for name, value in members:
                if self.is_named(name, value) or name in OPERATORS:
                    self.queue.append((name, value))
                else:
                    self.members.append((name, value))

    @override
    def visit_code(self, outer: CodeType, namespace: dict[str, Any]) -> None:
        """Visit code, and count its string constants as names of attributes that it may read.

        Also record whether the code may read any attribute at all, as with `vars`.
        """
        super().visit_code(outer, namespace)
        for code in nested_code(outer):
            for constant in code.co_consts:  # as in `getattr(node, "log", None)`
                if type(constant) is str and constant.isidentifier():
                    self.add_attribute(constant)
            self.reflects |= not {*code.co_names}.isdisjoint(REFLECTION)

    def is_named(self, name: str, value: object = None) -> bool:
        """Return whether the code names this member, or can read it unnamed, as through `vars`."""
        is_data = not (name.startswith("__") or callable(value))
        return name in self.attributes or (self.reflects and is_data)

    def includes(self, owned: Global) -> bool:
        """Return whether the walk has reached an owned global.

        A variable of a module or class counts only if the code names it. For `os.environ`, a name
        such as `getenv` is enough, since the walk does not enter the standard library.
        """
        address = id(owned.target)
        if (namespace := self.namespaces.get(address)) is not None and owned.name is not None:
            return owned.name in namespace.names
        if is_a(owned.target, type):
            return address in self.visited and self.is_named(str(owned.name))
        if isinstance(owned, Loggers):
            return self.names_log_setting and any(map(leads_to_loggers, self.visited.values()))
        if owned.label == "os.environ":
            return address in self.visited or any("env" in name for name in self.attributes)
        return address in self.visited


def is_queue(value: object) -> bool:
    """Return whether a value is an asyncio queue or lock, which unlike a task may be a global."""
    return type(value).__module__ in ("asyncio.queues", "asyncio.locks")


class PropertyGlobals:
    """Swaps in the right programs' globals whenever a property of one network is called."""

    def __init__(
        self, shared: OwnGlobals, kinds: Sequence[object], functions: Sequence[object]
    ) -> None:
        self.shared = shared
        self.roots = [*functions, *kinds]
        self.reach: Reach | None = None  # what all the properties together may reach
        self.known: dict[int, tuple[Any, Reach]] = {}  # by address: a property and its `Reach`
        # The addresses of the properties that have read a clock, or the globals of several
        # programs.
        self.readers: set[int] = set()
        self.given: dict[int, set[str]] = {}  # by a property's address, the programs passed to it
        self.reads: dict[object, Reads] = {}  # cached analyses, keyed by all their inputs
        self.reflective: dict[int, tuple[CodeType, bool]] = {}  # see `Observation`
        self.clocks = PropertyClocks(shared, self.readers)

    def may_be_read(self, node: Any, values: Iterable[object]) -> bool:
        """Return whether a property's result may depend on more of `node` than these `values`.

        For example, the property may read the program's clock or its versions of globals.
        """
        # A property's errors are excused during `start_up`. Answer True then, so that later states
        # do not reuse such a result.
        if is_program(node) and (node._loop.start_up or node._loop.clock.precision.is_observed):
            return True
        if not is_program(node) or not node._loop.globals:
            return False
        self.reach = self.reach or Reach(self.roots)
        owned = [self.shared.owned[label] for label in node._loop.globals]
        if any(map(self.reach.includes, owned)):
            return True
        if not (objects := [value for value in values if type(value) not in ATOMS]):
            return False
        with self.shared.applied(node):
            return any(map(Reach(objects, self.reach).includes, owned))

    def adapt(
        self, function: Callable[..., Any], call: PropertyCall, on_copies: bool = False
    ) -> PropertyCall:
        """Wrap `call`, which evaluates the property `function`, to give it globals and clocks.

        `on_copies` means that the property gets copies of the nodes, so extra calls do no harm.
        """
        if id(function) not in self.known:
            self.known[id(function)] = function, Reach([function])
        _, named = self.known[id(function)]
        if named.names_log_setting:
            self.shared.own_loggers()
        by_classes: dict[frozenset[type], bool] = {}

        def may_read_all(nodes: list[Any]) -> bool:
            """Return whether the property may read `net.nodes`, even in a method that it calls."""
            if "nodes" in named.attributes:
                return True
            held = [
                part for node in nodes if is_program(node) for part in attributes(node).values()
            ]
            classes = frozenset(map(type, [*nodes, *held]))
            if classes not in by_classes:
                by_classes[classes] = "nodes" in Reach(nodes, named).attributes
            return by_classes[classes]

        def call_with_globals(arguments: dict[str, Any]) -> bool | str:
            """Call the property with the globals of the programs that it takes.

            A property that reads `net.nodes` takes all programs.
            """
            nodes = [value for name, value in arguments.items() if name != "net"]
            if "net" in arguments and may_read_all(nodes):
                nodes += arguments["net"].nodes.values()
            programs = [*{id(node): node for node in nodes if is_program(node)}.values()]
            given = self.given.setdefault(id(function), set())
            given.update(program._loop.clock.name for program in programs)
            evaluate = partial(call_with_versions, arguments, programs)
            return self.clocks.call(function, programs, evaluate, on_copies)

        def call_with_versions(arguments: dict[str, Any], programs: list[Any]) -> bool | str:
            if not any(program._loop.globals for program in programs):
                return call(arguments)
            if len(programs) == 1:
                with self.shared.applied(programs[0]):
                    return call(arguments)
            return self.call_on_several(function, call, arguments, programs)

        return call_with_globals

    def call_on_several(
        self,
        function: Callable[..., Any],
        call: PropertyCall,
        arguments: dict[str, Any],
        programs: list[ProgramNode],
    ) -> bool | str:
        """Call a property that takes several programs, with the right version of each global.

        Only a call shows which globals the property reads. So it is called again, with those
        globals swapped in, until it needs no further ones. Only the last call's result or exception
        counts. The loop ends because `chosen` only grows.
        """
        seen = Observation(self.reflective)
        candidates = partial(self.candidates, function, seen, arguments, programs)
        chosen: dict[Global, ProgramNode] = {}
        while True:
            try:
                with self.mixed(chosen) if chosen else nullcontext():
                    result: bool | str = seen.call(call, arguments)
            except Exception:
                if (needed := candidates()).keys() <= {*chosen}:
                    raise
            else:
                if (needed := candidates()).keys() <= {*chosen}:
                    return result
            self.readers.add(id(function))
            chosen |= needed

    def candidates(
        self,
        function: Callable[..., Any],
        seen: Observation,
        arguments: dict[str, Any],
        programs: list[ProgramNode],
    ) -> dict[Global, ProgramNode]:
        """Map each global that the call has read to the program whose version it must see.

        For example, `a.store.size() > b.limit` sees a's version of whatever `size` reads. If the
        property names a global directly, it sees the version of the program that changed the
        global.

        Raises ModelError if two programs qualify, or if it is unknown through which program a
        global was read.
        """
        key = len(self.shared.owned), id(function), *seen.executed

        def reads_of(reflects: bool, others: tuple[str, ...] = ()) -> Reads:
            """Return the analysis of what the executed code reads, cached since that code often
            recurs.
            """
            if (reads := self.reads.get((key, reflects, others))) is None:
                reads = Reads(self.shared, seen.executed, reflects, function, others)
                self.reads[key, reflects, others] = reads
            return reads

        def others(program: object) -> tuple[str, ...]:
            """Return the property's parameters that hold nodes other than `program`."""
            return (*(n for n, node in arguments.items() if node is not program and n != "net"),)

        reflects = bool(seen.inspected) and has_globals(reads_of(True).reach(seen.inspected))
        reads = reads_of(reflects)
        named = reads.reach_from_import(function)
        reaches = [self.reach_from(each, reads_of(reflects, others(each))) for each in programs]
        if has_globals(named):  # a program's version of a global may lead to further globals
            for program in programs:
                with self.shared.applied(program):
                    named = named | reads.reach(function, is_between_steps=False)
        met = named.union(*reaches)
        stray = reads.stray(met)
        chosen = {}
        for label in {label: None for program in programs for label in program._loop.globals}:
            if (owned := self.shared.owned[label]) not in met and owned not in stray:
                continue
            changers = [program for program in programs if label in program._loop.globals]
            holders = [p for p, reach in zip(programs, reaches, strict=True) if owned in reach]
            if owned in named:
                holders += changers
            if owned in stray or len({*map(id, holders)}) > 1:
                raise ambiguity(function, owned)
            chosen[owned] = holders[0]
        return chosen

    def reach_from(self, program: ProgramNode, reads: Reads) -> Found:
        """Return the globals and code that the property can have reached through one program.

        The result is cached until the program is next swapped in, since most steps leave most
        programs unchanged.
        """
        remains = COPIES.hold(program)
        if (found := remains.reads.get(reads)) is None:
            found = reads.reach(program)
            if has_globals(found):  # the program's own versions may lead to further globals
                with self.shared.applied(program):
                    found = reads.reach(program, is_between_steps=False)
            remains.reads[reads] = found
        return found

    @contextmanager
    def mixed(self, chosen: dict[Global, ProgramNode]) -> Iterator[None]:
        """Swap in each global from the program that was chosen for it, and out again afterwards.

        `swap_in` removes entries from the dict that it gets, so it gets a copy of `_loop.globals`.
        """
        stores = {
            owned: (dict(program._loop.globals), COPIES.hold(program).globals)
            for owned, program in chosen.items()
        }
        try:
            for owned, (changed, kept) in stores.items():
                owned.swap_in(changed, kept)
            try:
                yield
            finally:
                for owned, (changed, kept) in stores.items():
                    owned.swap_out(changed, kept)
        except KeyboardInterrupt:
            self.shared.reset()
            raise

    def unseen(self) -> Iterator[tuple[Any, Global, set[str]]]:
        """Yield (property, global, programs passed) where a property misses changes to a global.

        For example, a property names `COUNT` and takes only the client, but only the server changes
        `COUNT`.
        """
        for address, given in self.given.items():
            function, named = self.known[address]
            for label, changers in self.shared.changers.items():
                if given.isdisjoint(changers) and named.includes(self.shared.owned[label]):
                    yield function, self.shared.owned[label], given

    def verify(self) -> None:
        """Raise if a property names a global that programs change, but has no program as parameter.

        Such a property would only ever see the initial value.
        """
        for function, owned, given in self.unseen():
            if not given:
                raise ambiguity(function, owned)

    def warnings(self) -> Iterator[CodedWarning]:
        """Warn if a property cannot see a global change, since it takes none of the programs that
        change it.
        """
        for function, owned, given in self.unseen():
            if given:
                changer = min(self.shared.changers[owned.label])
                yield CodedWarning(
                    Code.PROPERTY_PARAMETER,
                    f"{function_label(function)} does not see how {changer} changes"
                    f" {shown(owned)}, since each program has its own; let it take {changer}",
                    subject=function_label(function),
                )


def has_globals(found: Found) -> bool:
    """Return whether `found` holds any global. Its other items are addresses of executed code."""
    return any(isinstance(each, Global) for each in found)


def is_program(node: object) -> bool:
    return isinstance(node, Node) and is_program_type(type(node))


def shown(owned: Global) -> str:
    """Return a global's name for messages: "<model>.COUNT" gives "COUNT", and "lib.COUNT" stays."""
    return owned.label.partition(">.")[2] if owned.label.startswith("<") else owned.label


def ambiguity(function: Callable[..., Any], owned: Global) -> ModelError:
    """Return the error for a property that reads a global without saying whose version it means."""
    return ModelError(
        f"{function_label(function)} may read {shown(owned)}, of which each program has its own;"
        " let it take exactly one program, or keep a copy of the value in self"
    )
