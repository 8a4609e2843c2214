"""Decide which loops over sets get the warning that only one iteration order was checked.

A loop needs no warning if it never meets a set with several members. A `SetWatch` finds that out,
but only during the steps of asyncio programs. So it cannot clear code that also runs elsewhere, as
in a property.
"""

from __future__ import annotations

from typing import Any

from roamcheck.model.compiler.faults.base import node_classes
from roamcheck.model.compiler.user_code import function_moves, property_functions
from roamcheck.model.network import Network
from roamcheck.nodes.guards.holes import Scope
from roamcheck.nodes.guards.reachability import Scan
from roamcheck.nodes.support.inspection import is_a
from roamcheck.programs.globals.properties import Reach
from roamcheck.programs.kinds import is_program_class
from roamcheck.programs.runtime.holes import MixedScope, ProgramScope


def set_scope(network: Network, references: Any, scan: Scan) -> Scope:
    """Return the `Scope` that decides which loops over sets get a warning.

    The scope gets a list of the code that may run outside a program's steps. This covers
    properties, moves and ordinary nodes, and the methods in `scan` that they name.
    """
    others = {kind for _, kind in node_classes(network) if not is_program_class(kind)}
    handlers = [
        member for kind in others for base in kind.__mro__ for member in vars(base).values()
    ]
    classes = [value for value in scan.visited.values() if is_a(value, type)]
    outside = Reach([*property_functions(network), *function_moves(network), *handlers, *classes])
    scope = MixedScope if others else ProgramScope
    return scope(references.hashes.watch, unwatched=outside.code)
