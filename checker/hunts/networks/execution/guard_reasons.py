"""Decide whether random runs must call handlers in the slow, guarded way, and tell the user why.

Handlers normally change ordinary node objects in place. If that may be unsound, as when a node
may change its class, they run on copies under the guards. The reason names what the user could
change.
"""

from __future__ import annotations

import dis

from roamcheck.model.classes.lowering import ClassNodes
from roamcheck.model.compiler.guards import NetworkGuards
from roamcheck.model.network import Network
from roamcheck.nodes.analysis.bytecode import assigned_attributes
from roamcheck.nodes.analysis.origins import location
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.guards.determinism import is_generated, is_known_pure, is_pure_builtin
from roamcheck.nodes.guards.reachability import Scan
from roamcheck.nodes.warning_codes import Code


def why_guarded(network: Network, guards: NetworkGuards, classes: ClassNodes | None) -> str | None:
    """Return why the handlers need the guards, or None."""
    if network.harmless:
        return f"the model declares {min(network.harmless)} harmless"
    nodes = [node for each in network.initial_nodes() for node in each.values()]
    has_frozen = not all(isinstance(node, Blueprint) for node in nodes)
    if has_frozen and not guards.steps.shared.traits.is_known_pure:
        return f"a frozen node or a move uses {possibly_impure_use(guards.steps.shared.scan)}"
    if classes is not None and (place := class_change(classes)):  # only a snapshot reports that
        return f"a node may change its class in the function at {place}"
    # A check gives a node subclasses of sets, so a failure on live nodes might not replay.
    everyone = [*guards.in_use(), *([classes.guards] if classes else [])]
    if any(hole.code is Code.SET_TYPE for each in everyone for hole in each.order_holes()):
        return "a type is compared with set or frozenset"
    return None


def class_change(classes: ClassNodes) -> str | None:
    """Return the location of code that may assign `__class__`, or None.

    Reading `__class__` does not count, since the `==` of every dataclass reads it.
    """
    for code, _ in classes.guards.shared.scan.code.values():
        if "__class__" in (*assigned_attributes(code), *code.co_consts):
            return location(code, None)
    return None


def possibly_impure_use(scan: Scan) -> str:
    for code, namespace in scan.code.values():
        for instruction in () if is_generated(code) else dis.get_instructions(code):
            name = instruction.argval
            if instruction.opname != "LOAD_GLOBAL":
                is_known = instruction.opname != "IMPORT_NAME"
            elif name in namespace:
                is_known = is_known_pure(namespace[name])
            else:
                is_known = is_pure_builtin(name)
            if not is_known and instruction.positions is not None:
                return f"{name} at {location(code, instruction.positions.lineno)}"
    unknown = (path for path, value in scan.variables if not is_known_pure(value))
    return next(unknown, "an object of a library")
