"""Warn if a node changes a constructor argument, since the change reaches only its own copy.

Each node gets a copy of its arguments, as a separate process would. A user may expect otherwise:
that two nodes share one list, or that a dict acts as a disk and survives a restart. This is only a
warning, because the argument may be mere configuration.

Stored node states lose the identity of objects. So each state remembers where the node keeps its
copies, as attribute paths such as `.peers`. A `Watch` detects a change in one object.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cached_property
from operator import attrgetter, is_
from typing import Any

from roamcheck.model.compiler.user_code import function_moves, property_functions
from roamcheck.model.compiler.validation import may_restart
from roamcheck.model.network import Network
from roamcheck.nodes.class_node import Blueprint, Node
from roamcheck.nodes.guards.purity import Guards
from roamcheck.nodes.guards.reachability import Scan
from roamcheck.nodes.guards.watches import Watch, touched
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .packets import is_immutable

READS_ORIGINAL = (
    "{} changes its copy of a constructor argument ({}), but a property, move or frozen node reads"
    " the original; to see the change, read the node's attribute; otherwise pass a copy"
)
OWN_COPIES = (
    "{} changes a constructor argument that other nodes received too ({}), but each has its own"
    " copy; to share data send messages, or else pass copies"
)
RESET = (
    "{} changes a constructor argument ({}), but a restart gets the original again; to keep the"
    " change, list the attribute in `durable` and recover in start(); otherwise copy it in __init__"
)
Paths = dict[str, str]  # maps the path of each copy to the warning to give if the copy changes
Copies = list[tuple[Watch, str]]  # each copy's watch, with the warning to give if the copy changes


class SharedArguments:
    """A record of which nodes and properties share the mutable constructor arguments of a network.

    Objects that a handler also reaches directly, such as globals, are not copied. `guards` detects
    changes to those objects.
    """

    def __init__(self, network: Network, guards: Guards) -> None:
        self.network = network
        self.guards = guards
        self.shared = guards.shared
        self.warned: set[str] = set()  # the kinds of warning given so far; each is given once

    @cached_property
    def observed(self) -> dict[int, Any]:
        """The objects that properties, moves and frozen nodes can reach, by address."""
        network = self.network
        nodes = [node for nodes in network.initial_nodes() for node in nodes.values()]
        roots = [*property_functions(network), *function_moves(network), network.environment]
        roots += [node for node in nodes if not isinstance(node, Blueprint)]
        scan = Scan(self.shared.is_harmless, lazy_beyond=[*roots, *self.guards.kinds])
        scan.add("", tuple(roots))
        return scan.visited | {id(value): value for value in scan.postponed_globals()}

    @cached_property
    def holders(self) -> Counter[int]:
        """The number of class nodes that receive each argument, by the argument's `id`."""
        pairs = {
            (name, id(watch.target))
            for nodes in self.network.initial_nodes()
            for name, node in nodes.items()
            if isinstance(node, Blueprint)
            for watch in argument_watches(node.args, node.kwargs)
        }
        return Counter(address for _, address in pairs)

    def of_node(
        self, blueprint: Blueprint, guard_class: type[ArgumentGuard]
    ) -> ArgumentGuard | None:
        """Return the guard for one node, or None if a change to its arguments cannot matter."""
        references = self.shared.references
        assert references is not None
        is_reset = guard_class.loses_changes(self.network)
        paths: Paths = {}
        for watch in argument_watches(blueprint.args, blueprint.kwargs):
            address = id(watch.target)
            if address in references.constants or is_immutable(watch.target):
                continue
            if address in self.observed:
                paths[path_of(watch)] = READS_ORIGINAL
            elif self.holders[address] > 1:
                paths[path_of(watch)] = OWN_COPIES
            elif is_reset and not is_generator(watch.target):
                paths[path_of(watch)] = RESET
        return guard_class(self, blueprint.kind, paths) if paths else None


class ArgumentGuard:
    """Watches one node's copies of its constructor arguments while a handler runs.

    `arguments` says where the watched objects are within the constructor's arguments. `anywhere`
    lists every place where the node has ever kept a copy. It is used if a state's own paths are
    unknown, as on a Spark executor.
    """

    def __init__(self, owner: SharedArguments, kind: type[Node], arguments: Paths) -> None:
        self.owner = owner
        self.kind = kind
        self.arguments = arguments
        self.anywhere: Paths = {}
        self.has_restarted = False
        self.lost_change: CodedWarning | None = (
            None  # the warning to give if the node ever restarts
        )

    @staticmethod
    def loses_changes(network: Network) -> bool:
        """Return whether a restart may undo a change to an argument that was meant to last."""
        return may_restart(network)

    def locate(self, node: Node, copies: Copies, previous: Paths | None) -> Paths:
        """Return the paths at which the node now holds its copies.

        `previous` has the paths from before the handler, and is None after `__init__`.
        """
        warnings = {id(watch.target): warning for watch, warning in copies}
        found = (watch for watch in data_watches("", node) if id(watch.target) in warnings)
        moved = {path_of(watch): warnings[id(watch.target)] for watch in found}
        self.anywhere = self.anywhere | moved
        return moved

    def watch_arguments(self, args: Any, keywords: Any) -> Copies:
        return self.select(argument_watches(args, dict(keywords)), self.arguments)

    def watch_node(self, node: Node, paths: Paths) -> list[Watch]:
        """Return watches for the node's attributes that contain copies of its arguments."""
        watches: list[Watch] = []
        live = (path for path, warning in paths.items() if warning not in self.owner.warned)
        for prefix in dict.fromkeys(path.partition("[")[0] for path in live):
            with suppress(AttributeError):  # a handler has deleted the attribute
                watches += data_watches(prefix, attrgetter(prefix[1:])(node))
        return watches

    def select(self, watches: list[Watch], paths: Paths) -> Copies:
        return [(watch, paths[path]) for watch in watches if (path := path_of(watch)) in paths]

    def watch(
        self, name: str, node: Node, known: Paths | None, arguments: Any
    ) -> Callable[[], Paths]:
        """Start watching the node's copies, and return a function to call after the handler.

        That function warns about changes, and returns the copies' new paths. `known` has their
        paths before the handler. `arguments` has the constructor's arguments if `__init__` is about
        to run.
        """
        paths = self.anywhere if known is None else known
        if arguments is None and not paths and not self.lost_change:
            return lambda: paths
        self.has_restarted |= arguments is not None and bool(vars(node))
        holders = {path.partition("[")[0] for path in paths}
        before = [part_at(node, path) for path in holders]
        around = self.watch_node(node, paths)
        copies = self.select(around, paths)
        if arguments is not None:
            copies += self.watch_arguments(*arguments)

        def find_copies() -> Paths:
            changed = set(touched(around) if arguments is None else (watch for watch, _ in copies))
            for watch, warning in copies:
                # A change made by `__init__` is not lost in a restart, which runs `__init__` again.
                if watch in changed and (arguments is None or warning is not RESET):
                    self.report(name, watch, warning)
            if self.has_restarted and self.lost_change:
                self.warn_once(RESET, self.lost_change)
            if arguments is None:
                after = (part_at(node, path) for path in holders)
                has_moved = changed or not all(map(is_, before, after))
                if not (has_moved and copies):
                    return paths
            return self.locate(node, copies, paths if arguments is None else None)

        return find_copies

    def report(self, name: str, watch: Watch, warning: str) -> None:
        """Warn if node `name` has changed the watched copy. A RESET warning waits for a restart."""
        for path, change in watch.changes():
            if self.owner.shared.is_harmless(path):
                continue
            text = warning.format(name, f"{name}{path} {change}" if path[0] == "." else change)
            # The warning gets no subject, since this node is only one example of the problem.
            coded = CodedWarning(Code.COPIED_VALUE, text)
            if warning is not RESET:
                self.warn_once(warning, coded)
            elif re.split(r"[.[]", path)[1] not in self.kind.durable:
                self.lost_change = self.lost_change or coded

    def warn_once(self, kind: str, warning: CodedWarning) -> None:
        if kind not in self.owner.warned:
            self.owner.warned.add(kind)
            self.owner.guards.warn(warning)


def is_generator(value: object) -> bool:
    """Return whether a value is a random number generator.

    Losing its state in a restart needs no warning, since a real restart would seed it again too.
    """
    modules = (base.__module__ for base in type(value).__mro__)
    return any(module == "random" or module.startswith("numpy.random") for module in modules)


def part_at(node: Node, path: str) -> object:
    with suppress(AttributeError):
        return attrgetter(path[1:])(node)
    return None


def path_of(watch: Watch) -> str:
    """Return the watch's path, without keys such as `<Peer at 0x…>`, whose addresses vary."""
    return re.sub(r"\[<.*?>]", "[]", watch.path) if "[<" in watch.path else watch.path


def argument_watches(args: Any, keywords: Mapping[str, Any]) -> list[Watch]:
    return data_watches("", (*args, *keywords.values()))


def data_watches(path: str, value: object) -> list[Watch]:
    """Return a watch for each mutable object in a value. Functions and classes are skipped."""
    scan = Scan(lambda _: False, follows_code=False)
    scan.add(path, value)
    return scan.watches
