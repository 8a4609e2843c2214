"""Decide whether random runs must call handlers in the slow, guarded way, and tell the user why.

Handlers normally change ordinary node objects in place. If that may be unsound, as when the order
of a set matters, they run on copies under the guards. The reason names the line that the user could
change.
"""

from __future__ import annotations

import dis
from collections.abc import Iterator

from roamcheck.model.classes.lowering import ClassNodes
from roamcheck.model.compiler.guards import NetworkGuards
from roamcheck.model.compiler.set_warnings import set_warnings
from roamcheck.model.network import Network
from roamcheck.nodes.analysis.bytecode import assigned_attributes
from roamcheck.nodes.analysis.origins import location
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.guards import holes
from roamcheck.nodes.guards.determinism import is_generated, is_predictable, is_pure_builtin
from roamcheck.nodes.guards.reachability import Scan
from roamcheck.nodes.warning_codes import CodedWarning

CAUSES: dict[str, str] = {
    holes.OWN_SET: "a set may be iterated at {}",
    holes.LIBRARY_SET: "a library may iterate over a set at {}",
    holes.HASH: "hash() is used at {}",
    holes.UNREAD: "there is too much code behind {} to search it for sets",
    holes.EXACT_TYPE: "a type is compared with set or frozenset at {}",
}


def why_guarded(
    network: Network, guards: NetworkGuards, classes: ClassNodes | None, is_cleared: bool
) -> str | None:
    """Return why the handlers need the guards, or None.

    `is_cleared` means that the node classes are already known to be deterministic.
    """
    if network.harmless:
        return f"the model declares {min(network.harmless)} harmless"
    nodes = [node for each in network.initial_nodes() for node in each.values()]
    has_frozen = not all(isinstance(node, Blueprint) for node in nodes)
    if has_frozen and not guards.steps.shared.traits.is_predictable:
        return f"a frozen node or a move uses {unpredictable_use(guards.steps.shared.scan)}"
    if classes is None:
        return next(set_warnings(network, wording=causes), None)
    if place := class_change(classes):  # only a snapshot reports the change
        return f"a node may change its class in the function at {place}"
    if is_cleared:
        return None
    initial = [state.restore() for each in classes.initial_states for state in each.values()]
    # `CallWatch` controls set order in the loops of class nodes, but not in `pop` or other code.
    unsettled = None if has_frozen else ()
    scan = classes.guards.shared.scan
    unseen = set_warnings(
        network, initial, scan, keeps_sets=True, unsettled=unsettled, wording=causes
    )
    return next(unseen, None)


def causes(places: holes.Places, unreadable: holes.Unreadable) -> Iterator[CodedWarning]:
    """Return a warning for each kind of place where the checker cannot control a set's order.

    Each warning only names the cause. It omits the usual consequence and advice, which may be wrong
    under the guards.
    """
    worded = {kind.reworded(CAUSES[kind]): at for kind, at in places.items() if at}
    return holes.describe(worded, unreadable)


def class_change(classes: ClassNodes) -> str | None:
    """Return the location of code that may assign `__class__`, or None.

    Reading `__class__` does not count, since the `==` of every dataclass reads it.
    """
    for code, _ in classes.guards.shared.scan.code.values():
        if "__class__" in (*assigned_attributes(code), *code.co_consts):
            return location(code, None)
    return None


def unpredictable_use(scan: Scan) -> str:
    for code, namespace in scan.code.values():
        for instruction in () if is_generated(code) else dis.get_instructions(code):
            name = instruction.argval
            if instruction.opname != "LOAD_GLOBAL":
                is_known = instruction.opname != "IMPORT_NAME"
            elif name in namespace:
                is_known = is_predictable(namespace[name])
            else:
                is_known = is_pure_builtin(name)
            if not is_known and instruction.positions is not None:
                return f"{name} at {location(code, instruction.positions.lineno)}"
    unknown = (path for path, value in scan.variables if not is_predictable(value))
    return next(unknown, "an object of a library")
