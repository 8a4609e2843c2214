"""Warn of the user's code whose behaviour the checker may not fully explore.

Such code is a *soundness hole*: a check may pass although a real run fails. An example is state
kept in `os.environ`. `order_holes.py` has the holes that concern hashes and sets.
"""

from __future__ import annotations

import ast
import os
import sys
import weakref
from collections.abc import Container, Iterator, Mapping, Sequence
from functools import partial
from types import BuiltinFunctionType, CodeType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.origins import (
    Origin,
    format_places,
    location,
    origin_of,
)
from roamcheck.nodes.analysis.set_usage import called_name
from roamcheck.nodes.analysis.syntax_trees import Function, parse_functions
from roamcheck.nodes.support.inspection import is_routine, stored_attribute
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .external import CONVERSIONS, NO_SOURCE, external_name
from .order_holes import relevant_code
from .process_settings import reread_settings
from .shared_state import SharedState
lazy from .printed import OutputFlow

ENVIRON = CodedWarning(
    Code.PROCESS_STATE,
    "os.environ is used at {}; state kept there is not detected",
    subject="os.environ",
)
SETTING = CodedWarning(
    Code.PROCESS_STATE,
    "a setting of the process is changed and read back ({}), but no state has it, so executions"
    " may be missed; keep the value in self",
)
FINALIZE = CodedWarning(
    Code.FINALIZER,
    "weakref.finalize is used at {}; its callback is not checked, so call it yourself",
)
INDIRECT = CodedWarning(
    Code.NATIVE_CALL, "a clock, randomness or I/O at {} may be called from C, which is not detected"
)
NUMPY_GENERATOR = CodedWarning(
    Code.UNEXPLORED_RANDOM,
    "{} is a NumPy generator outside the nodes, whose numbers are not explored; use self.choose",
    subject="numpy.random",
)
EXTERNAL_NAMES = {"environ", "getenv", "putenv", "time", "random", "datetime"}
Places = Mapping[CodedWarning, Sequence[str]]  # by the template of their warning
Unreadable = Mapping[CodeType, set[str]]  # the risky names in code that has no source


class Scope:
    """Decides which holes get a warning. A subclass omits holes that are handled by other means."""

    @property
    def closed(self) -> Container[CodedWarning]:
        """The templates of the warnings that do not apply."""
        return ()

    @property
    def owned(self) -> Container[str]:
        """The process-wide settings of which each node has its own copy."""
        return ()


FULL_SCOPE = Scope()


def find_holes(
    shared: SharedState, executed: Container[int], exempt: Container[str], scope: Scope = FULL_SCOPE
) -> Iterator[CodedWarning]:
    """Yield a warning for each kind of code whose behaviour the checker may miss.

    This covers all the user's code that the nodes can reach, and the library code that has run.
    `shared.scan` lists the reachable code and variables. `executed` has the addresses of the code
    objects that have run. `exempt` names what is stubbed, or has a warning already.
    """
    relevant = relevant_code(shared.scan, executed)
    functions, unreadable = parse_functions(relevant)
    places: dict[CodedWarning, list[str]] = {  # source locations, by the template of their warning
        ENVIRON: [],
        FINALIZE: [],
        INDIRECT: [],
    }
    attributes = {path.rpartition(".")[2]: value for path, value in shared.scan.variables}
    for function in functions:
        for warning, line in external_uses(function, attributes, exempt):
            places[warning].append(location(function.code, line))
    if shared.is_harmless("os.environ") or "os.environ" in exempt:
        del places[ENVIRON]
    places[SETTING] = [
        *reread_settings(functions, lambda name: name in scope.owned or shared.is_harmless(name))
    ]
    places[NUMPY_GENERATOR] = [*numpy_generators(shared)]
    places = {warning: found for warning, found in places.items() if warning not in scope.closed}
    yield from describe(places, {c: EXTERNAL_NAMES.intersection(c.co_names) for c in unreadable})


def numpy_generators(shared: SharedState) -> Iterator[str]:
    """Yield the names of NumPy random generators that nodes share. No guard sees their draws."""
    if (module := sys.modules.get("numpy.random")) is None:
        return
    if id(module) in shared.passed:
        yield "numpy.random"
    constants = shared.references.constants if shared.references else {}
    for watch in shared.scan.watches:
        is_copied = id(watch.target) in shared.passed and id(watch.target) not in constants
        is_generator = issubclass(type(watch.target), module.Generator)
        if is_generator and not is_copied and not shared.is_harmless(watch.path):
            yield "an argument" if id(watch.target) in shared.passed else watch.path


def describe(places: Places, unreadable: Unreadable) -> Iterator[CodedWarning]:
    """Yield a warning for each kind of hole in `places`, and for risky code that has no source."""
    for template, where in places.items():
        if where:
            yield template.reworded(template.format(format_places(where)))
    if names := set[str]().union(*unreadable.values()):
        functions = format_places(code.co_qualname for code in unreadable if unreadable[code])
        yield NO_SOURCE.reworded(NO_SOURCE.format(functions, ", ".join(sorted(names))))


def external_uses(
    function: Function, attributes: Mapping[str, object], stubbed: Container[str]
) -> Iterator[tuple[CodedWarning, int]]:
    """Yield (warning, line) for each use of the outside world that the guards' hook cannot see.

    These are uses of the environment, and clock, random or I/O functions that C code may call, as
    in `defaultdict(time.time)`. `attributes` has known values by attribute name. `stubbed` names
    the functions that are replaced during a check, and so are exempt.
    """
    nodes = [node for statement in function.body for node in ast.walk(statement)]
    called = {node.func for node in nodes if isinstance(node, ast.Call)}
    assigned = {node.value for node in nodes if isinstance(node, ast.Assign)}
    scope = function.scope()
    for node in nodes:
        if not isinstance(node, ast.Name | ast.Attribute):
            continue
        value = resolve(node, scope, attributes)
        wrapped = value.func if type(value) is partial else value
        if is_external(wrapped) and external_name(wrapped) in stubbed:
            continue
        if any(value is other for other in (os.environ, os.getenv, os.putenv)):
            if not is_environment_printed(node, function):
                yield ENVIRON, node.lineno
        elif value is weakref.finalize and origin_of(function.namespace) is Origin.USER:
            yield FINALIZE, node.lineno
        # The hook sees a direct call. A function that is passed on may be called from C.
        elif is_hidden_call(value) or (is_external(value) and node not in called | assigned):
            yield INDIRECT, node.lineno


def is_environment_printed(node: ast.expr, function: Function) -> bool:
    """Return whether a use of `os.environ` or `os.getenv` reads a value that is only printed."""
    flow = OutputFlow(function, function.scope())
    parent = flow.parents[node]
    is_getenv = getattr(parent, "func", None) is node and called_name(parent) == "getenv"
    return flow.is_printed(parent if is_getenv else node)


def resolve(
    node: ast.expr, scope: Mapping[str, object], attributes: Mapping[str, object]
) -> object:
    """Return the object that a dotted name probably refers to, without running any code.

    `scope` has the values of plain names. `attributes` has known values by attribute name, whatever
    their owner; only a `partial` is taken from there. Returns None if the object is unknown.
    """
    if isinstance(node, ast.Name):
        return scope.get(node.id)
    if not isinstance(node, ast.Attribute):
        return None
    owner = resolve(node.value, scope, attributes)
    if issubclass(type(owner), ModuleType):
        return vars(owner).get(node.attr)
    if type(owner) is type and owner.__module__ == "datetime":
        return getattr(owner, node.attr, None)
    value = attributes.get(node.attr)
    return value if type(value) is partial else None


def is_external(value: object) -> bool:
    """Return whether a value is a C function that uses a clock, randomness or I/O.

    Time conversions such as `strftime` are left out, since that depends on their arguments.
    """
    if type(value) is not BuiltinFunctionType:
        return False
    return value.__name__ not in CONVERSIONS and external_name(value) is not None


def is_hidden_call(value: Any) -> bool:
    """Return whether calling `value` reaches a clock or randomness unseen by the guards' hook."""
    if type(value) is partial:
        return is_external(value.func) or is_hidden_call(value.func)
    owner = stored_attribute(value, "__self__") if is_routine(value) else None
    return type(owner).__module__ == "numpy.random.mtrand"
