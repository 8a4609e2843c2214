"""Notice a node that changes a constructor argument which other code holds too.

Each node gets a copy of its arguments, as a process of its own would. In plain Python the change
would reach every holder of the object. The model may rely on that, or the argument may be mere
configuration, such as a list of peers. So there is a warning.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from functools import cached_property
from operator import attrgetter
from typing import Any

from roamcheck.model.compiler.guards import function_moves, property_functions
from roamcheck.model.network import Network
from roamcheck.nodes.class_node import Blueprint, Node
from roamcheck.nodes.guards.purity import Guards
from roamcheck.nodes.guards.reachability import Scan
from roamcheck.nodes.guards.watches import Watch

from .packets import is_immutable

READS_ORIGINAL = (
    "{} changes its copy of a constructor argument ({}), but a property, move or frozen node reads"
    " the original; to see the change, read the node's attribute; otherwise pass a copy"
)
OWN_COPIES = (
    "{} changes a constructor argument that other nodes received too ({}), but each has its own"
    " copy; to share data send messages, or else pass copies"
)


class SharedArguments:
    """Knows who holds the mutable arguments of a network's class nodes.

    `guards` watch what the handlers name. Nodes hold that by reference, and not as a copy.
    """

    def __init__(self, network: Network, guards: Guards) -> None:
        self.network = network
        self.guards = guards
        self.shared = guards.shared
        self.warned: set[bool] = set()  # one example each of observed arguments and of others

    @cached_property
    def observed(self) -> dict[int, Any]:
        """The objects that properties, moves and frozen nodes can reach, by address."""
        network = self.network
        nodes = [node for nodes in network.initial_nodes() for node in nodes.values()]
        scan = Scan(self.shared.is_harmless)
        scan.add("", (*property_functions(network), *function_moves(network), network.environment))
        scan.add("", tuple(node for node in nodes if not isinstance(node, Blueprint)))
        return scan.visited

    @cached_property
    def holders(self) -> Counter[int]:
        """By the address of an argument, the number of class nodes that receive it."""
        pairs = {
            (name, id(watch.target))
            for nodes in self.network.initial_nodes()
            for name, node in nodes.items()
            if isinstance(node, Blueprint)
            for watch in argument_watches(node.args, node.kwargs)
        }
        return Counter(address for _, address in pairs)

    def of_node(self, blueprint: Blueprint) -> ArgumentGuard | None:
        """Return the guard for one node, or None if it shares no mutable argument."""
        references = self.shared.references
        assert references is not None
        is_observed = {}
        for watch in argument_watches(blueprint.args, blueprint.kwargs):
            address = id(watch.target)
            if address in references.constants or is_immutable(watch.target):
                continue
            if address in self.observed or self.holders[address] > 1:
                is_observed[watch.path] = address in self.observed
        return ArgumentGuard(self, is_observed) if is_observed else None


class ArgumentGuard:
    """Watches one node's copies of shared arguments while a handler runs.

    `arguments` and `attributes` have the paths to such copies, in the constructor's arguments and
    in the node. Each maps to whether code other than class nodes can reach the original.
    """

    def __init__(self, owner: SharedArguments, arguments: dict[str, bool]) -> None:
        self.owner = owner
        self.arguments = arguments
        self.attributes: dict[str, bool] = {}

    def watch_arguments(self, args: Any, keywords: Any) -> list[tuple[Watch, bool]]:
        watches = argument_watches(args, dict(keywords))
        return [(w, self.arguments[w.path]) for w in watches if w.path in self.arguments]

    def locate(self, node: Node, copies: list[tuple[Watch, bool]]) -> None:
        """Note where the constructor has stored the copies."""
        is_observed = {id(watch.target): flag for watch, flag in copies}
        for watch in data_watches("", node):
            if id(watch.target) in is_observed:
                self.attributes[watch.path] = is_observed[id(watch.target)]

    def watch_node(self, node: Node) -> list[tuple[Watch, bool]]:
        if not self.attributes:
            return []
        paths = {p: flag for p, flag in self.attributes.items() if flag not in self.owner.warned}
        watches: list[Watch] = []
        for prefix in dict.fromkeys(path.partition("[")[0] for path in paths):
            with suppress(AttributeError):  # a handler has removed it
                watches += data_watches(prefix, attrgetter(prefix[1:])(node))
        return [(watch, paths[watch.path]) for watch in watches if watch.path in paths]

    def verify(self, name: str, copies: list[tuple[Watch, bool]]) -> None:
        """Leave a warning if node `name` has changed one of the copies."""
        for watch, is_observed in copies:
            for path, change in () if watch.is_untouched() else watch.changes():
                if is_observed in self.owner.warned or self.owner.shared.is_harmless(path):
                    continue
                what = f"{name}{path} {change}" if path.startswith(".") else change
                self.owner.warned.add(is_observed)
                warning = READS_ORIGINAL if is_observed else OWN_COPIES
                self.owner.guards.warn(warning.format(name, what))


def argument_watches(args: Any, keywords: Mapping[str, Any]) -> list[Watch]:
    return data_watches("", (*args, *keywords.values()))


def data_watches(path: str, value: object) -> list[Watch]:
    """Return a watch for each mutable object in a value, without entering code."""
    scan = Scan(lambda _: False, follows_code=False)
    scan.add(path, value)
    return scan.watches
