"""Which program's globals does a property see?

A property of one program sees that program's. With several, each global that a call has read
(`reads.py`) must have one candidate: the program whose attributes lead to it or, if the property
names it, the one that has changed it. Otherwise the property is refused. The import's values would
make it hold for no reason.

A program's version of an owned global is in `_loop.globals` if it differs from the import's value.
`shared.applied(program)` swaps in all the versions of one program.

There are two analyses. `Reach` reads code, and finds what any call might read. `Reads` starts from
the code that an `Observation` has seen one call run, and so finds far less.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from functools import partial
from types import CodeType, FunctionType
from typing import Any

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
from roamcheck.nodes.support.overriding import override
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
    """What some code or data may lead a property to, in any call.

    Of a class or a node, only the members that the code names count. Its other methods are the
    program itself, which leads to all of its globals.

    The base class empties `queue`, whose items are (path, value), and calls a `visit_` method for
    each. It collects their addresses in `visited`, and the names that code uses in `attributes`.
    """

    def __init__(self, values: Iterable[object], reader: Reach | None = None) -> None:
        """Walk all that `values` lead to.

        `reader` is the reach of the code that gets these values.
        """
        super().__init__(lambda _: False)
        self.attributes = dict(reader.attributes) if reader else {}
        self.reflects: bool = reader is not None and reader.reflects
        self.members: list[tuple[str, object]] = []  # of classes and nodes; not named so far
        self.queue.extend(("", value) for value in values)
        self.finish()
        self.names_log_setting: bool = names_reader(self.code.values()) or (
            reader is not None and reader.names_log_setting
        )

    @override
    def visit_class(self, kind: type) -> None:
        """Hold a class's members back until some code names them, and go on to its bases."""
        if is_roamcheck(kind):
            return
        self.members += vars(kind).items()
        self.queue.extend(("", base) for base in kind.__bases__ if base is not object)

    @override
    def visit_function(self, function: FunctionType) -> None:
        if acyclic_parts(function):  # it reads `net.nodes` in code that no scan enters
            self.add_attribute("nodes")
        super().visit_function(function)

    @override
    def visit_data(self, path: str, value: object) -> None:
        """Hold a node's attributes back until named. Skip loops and tasks: they lead to all."""
        if is_a(value, Node):
            self.members += [item for item in attributes(value).items() if item[0] != "_loop"]
            self.queue.append((path, type(value)))
        elif not type(value).__module__.startswith(("asyncio.", "_asyncio")) or is_queue(value):
            super().visit_data(path, value)

    @override
    def finish(self) -> None:
        """Walk until nothing is new: a member's code may name others that were held back."""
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
        """Also take strings for names of attributes, and note code that may read any attribute."""
        super().visit_code(outer, namespace)
        for code in nested_code(outer):
            for constant in code.co_consts:  # as in `getattr(node, "log", None)`
                if type(constant) is str and constant.isidentifier():
                    self.add_attribute(constant)
            self.reflects |= not {*code.co_names}.isdisjoint(REFLECTION)

    def is_named(self, name: str, value: object = None) -> bool:
        """Return whether the code may read a member. With `vars`, it may read any data."""
        is_data = not (name.startswith("__") or callable(value))
        return name in self.attributes or (self.reflects and is_data)

    def includes(self, owned: Global) -> bool:
        """Return whether the walk has met a global: the attribute `name` of `target`, or all of it.

        A variable of a module or a class must also be named. For `os.environ`, a name such as
        `getenv` is enough, since the walk does not enter the standard library.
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
    """Tell asyncio's queues and locks, which may be globals, from its tasks and transports."""
    return type(value).__module__ in ("asyncio.queues", "asyncio.locks")


class PropertyGlobals:
    """Shows the globals of programs to the property `functions` of one network."""

    def __init__(
        self, shared: OwnGlobals, kinds: Sequence[object], functions: Sequence[object]
    ) -> None:
        self.shared = shared
        self.roots = [*functions, *kinds]
        self.reach: Reach | None = None  # of all the properties
        self.known: dict[int, tuple[Any, Reach]] = {}  # by address: a property, and what it names
        self.readers: set[int] = set()  # those that have read a clock, or several programs' globals
        self.given: dict[int, set[str]] = {}  # likewise, the programs that its calls have got
        self.reads: dict[object, Reads] = {}  # by all that they depend on
        self.reflective: dict[int, tuple[CodeType, bool]] = {}  # see `Observation`
        self.clocks = PropertyClocks(shared, self.readers)

    def may_be_read(self, node: Any, values: Iterable[object]) -> bool:
        """Return whether a property that reads these values of a node may see more of it."""
        # An error is excused only during `start_up`, so no later state may reuse that result.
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
        """Wrap `call`, which evaluates the property `function`, to show it globals and clocks."""
        if id(function) not in self.known:
            self.known[id(function)] = function, Reach([function])
        _, named = self.known[id(function)]
        if named.names_log_setting:
            self.shared.own_loggers()
        by_classes: dict[frozenset[type], bool] = {}

        def may_read_all(nodes: list[Any]) -> bool:
            """Return whether the property names `nodes`, perhaps in a method: `a.check(net)`."""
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
            """Use the versions of the programs among the arguments; of all, with `net.nodes`."""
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
        """Repeat a call until it has had the right version of each global that it has read.

        The first call sees the import's values. With other versions it may take another branch, and
        read further globals. `chosen` only grows, so this ends. An exception, like a result, counts
        only if no version was missing.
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
        """Return the program whose version of each global the executed code is to see.

        A *holder* of a global is a program whose attributes lead to it, or one that has changed it
        if the property names it directly. So `a.store.size() > b.limit` sees a's version of what
        `size` reads. Raises ModelError for two holders, or for a *stray* global: one that is read
        by code to which neither the property nor a program is seen to lead.
        """
        key = len(self.shared.owned), id(function), *seen.executed

        def reads_of(reflects: bool, others: tuple[str, ...] = ()) -> Reads:
            """Reuse the analysis of the executed code: most calls of a property run the same."""
            if (reads := self.reads.get((key, reflects, others))) is None:
                reads = Reads(self.shared, seen.executed, reflects, function, others)
                self.reads[key, reflects, others] = reads
            return reads

        def others(program: object) -> tuple[str, ...]:
            """Return the parameters for other nodes: `b.log` reads nothing from the program `a`."""
            return (*(n for n, node in arguments.items() if node is not program and n != "net"),)

        reflects = bool(seen.inspected) and has_globals(reads_of(True).reach(seen.inspected))
        reads = reads_of(reflects)
        named = reads.reach_from_import(function)
        reaches = [self.reach_from(each, reads_of(reflects, others(each))) for each in programs]
        if has_globals(named):  # a version of it may lead to others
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

        Most steps leave most programs unchanged, so this is cached until it is next swapped in.
        """
        remains = COPIES.hold(program)
        if (found := remains.reads.get(reads)) is None:
            found = reads.reach(program)
            if has_globals(found):  # its version may lead to others
                with self.shared.applied(program):
                    found = reads.reach(program, is_between_steps=False)
            remains.reads[reads] = found
        return found

    @contextmanager
    def mixed(self, chosen: dict[Global, ProgramNode]) -> Iterator[None]:
        """Swap in each global from the program that was chosen for it, and out again afterwards.

        A swap moves entries of the dict that it gets, so it gets a copy of the program's.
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
        """Yield each property that names a global which only other programs than its own change.

        With it come that global, and the names of the programs that the property has taken.
        """
        for address, given in self.given.items():
            function, named = self.known[address]
            for label, changers in self.shared.changers.items():
                if given.isdisjoint(changers) and named.includes(self.shared.owned[label]):
                    yield function, self.shared.owned[label], given

    def verify(self) -> None:
        """Refuse a property that names a changed global but takes no program: it sees no change."""
        for function, owned, given in self.unseen():
            if not given:
                raise ambiguity(function, owned)

    def warnings(self) -> Iterator[CodedWarning]:
        """Warn of a property that takes programs, but none that changes a global which it names."""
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
    """Return whether a walk has met a global, and not just the addresses of executed code."""
    return any(isinstance(each, Global) for each in found)


def is_program(node: object) -> bool:
    return isinstance(node, Node) and is_program_type(type(node))


def shown(owned: Global) -> str:
    """Return a global's name for messages: "<model>.COUNT" gives "COUNT", and "lib.COUNT" stays."""
    return owned.label.partition(">.")[2] if owned.label.startswith("<") else owned.label


def ambiguity(function: Callable[..., Any], owned: Global) -> ModelError:
    """Return the refusal of a property for which no single program's version is the right one."""
    return ModelError(
        f"{function_label(function)} may read {shown(owned)}, of which each program has its own;"
        " let it take exactly one program, or keep a copy of the value in self"
    )
