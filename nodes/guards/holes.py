"""Warn of the user's code whose behaviour the checker may not fully explore.

Such a place is a *hole*. Examples are state kept in `os.environ`, a call of `hash`, and a loop over
a set of which only one order is checked.
"""

from __future__ import annotations

import ast
import os
import sys
import weakref
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dis import get_instructions
from functools import partial
from types import BuiltinFunctionType, CodeType, ModuleType
from typing import Any

from roamcheck.nodes.analysis.bytecode import is_for_display
from roamcheck.nodes.analysis.origins import (
    Origin,
    format_places,
    is_in_large_library,
    location,
    origin_of,
    top_level,
)
from roamcheck.nodes.analysis.set_usage import called_name
from roamcheck.nodes.analysis.syntax_trees import Compiled, Function, callable_name, parse_functions
from roamcheck.nodes.support.inspection import is_routine, stored_attribute
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .external import CONVERSIONS, NO_SOURCE, external_name
from .process_settings import reread_settings
from .reachability import Scan
from .sets.flow import OutOfWork, SetFlow, SetUse
from .shared_state import SharedState

ONE_ORDER = "a set may be iterated at {}, where only one of its orders is checked; "
OWN_SET = CodedWarning(
    Code.SET_ORDER,
    ONE_ORDER + "iterate over sorted(...) if the members can be compared, or keep them in a list",
)
LIBRARY_SET = CodedWarning(
    Code.LIBRARY_SET_ORDER, ONE_ORDER + "repeat the check with another PYTHONHASHSEED"
)
UNREAD = CodedWarning(
    Code.LIBRARY_SET_ORDER,
    "there is too much code behind {} to search it for sets, of which only one order is checked;"
    " repeat the check with another PYTHONHASHSEED",
)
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
HASH = CodedWarning(
    Code.UNSTABLE_HASH,
    "hash() is used at {}; its result for a string differs between processes, and only one is"
    " checked; use zlib.crc32 or hashlib",
)
NUMPY_GENERATOR = CodedWarning(
    Code.UNEXPLORED_RANDOM,
    "{} is a NumPy generator outside the nodes, whose numbers are not explored; use self.choose",
    subject="numpy.random",
)
EXACT_TYPE = CodedWarning(
    Code.SET_TYPE,
    "a type is compared with set or frozenset at {}, but during a check the sets of nodes and"
    " messages are of a subclass; use isinstance",
)
ORDER_NAMES = {"set", "frozenset", "hash"}
EXTERNAL_NAMES = {"environ", "getenv", "putenv", "time", "random", "datetime"}
Places = Mapping[CodedWarning, Sequence[str]]  # by the template of their warning
Unreadable = Mapping[CodeType, set[str]]  # the risky names in code that has no source
Wording = Callable[[Places, Unreadable], Iterator[CodedWarning]]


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

    @property
    def follows_libraries(self) -> bool:
        """Whether the search for sets follows the calls that library code makes."""
        return True

    def triage(self, functions: list[Function]) -> tuple[list[Function], list[str]]:
        """Return the functions to analyse for sets, and the places where the rest use `hash`."""
        return functions, []

    def warning_for(self, use: SetUse) -> CodedWarning | None:
        """Return the template of the warning for a use of a set, if it deserves one."""
        return OWN_SET if origin_of(use.function.namespace) is Origin.USER else LIBRARY_SET


FULL_SCOPE = Scope()


def find_holes(
    shared: SharedState, executed: Container[int], exempt: Container[str], scope: Scope = FULL_SCOPE
) -> Iterator[CodedWarning]:
    """Yield a warning for each kind of code whose behaviour the checker may miss.

    An example is state kept in `os.environ`; sets are left to `find_order_holes`. This
    covers all the user's code that the nodes can reach, and the library code that has run.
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


def find_order_holes(
    scan: Scan,
    executed: Container[int],
    watched: Container[int],
    inputs: Sequence[object],
    properties: Container[object],
    keeps_sets: bool,
    observes_sends: bool,
    scope: Scope,
    wording: Wording | None = None,
) -> Iterator[CodedWarning]:
    """Yield warnings for uses of `hash` and `type`, and for sets checked in only one order.

    This inspects the user's code, and the library code that has run (`executed`). Only code in
    `watched` is known to have run or not. Both hold addresses.

    Other library functions are inspected if the inspected code names them. In a large library that
    would include nearly every function, so the library gets a warning instead.

    `wording` replaces `describe`. For the other parameters, see `SetFlow`.
    """
    relevant = relevant_code(scan, executed)
    roots, unreadable = parse_functions(relevant)
    unwatched = [entry for key, entry in scan.code.items() if key not in watched]
    named = library_callees(relevant, unwatched)
    places: dict[CodedWarning, list[str]] = {OWN_SET: [], LIBRARY_SET: [], HASH: [], UNREAD: []}
    if scope.follows_libraries:
        large = [space for _, space in named if is_in_large_library(space)]
        places[UNREAD] += [top_level(space["__name__"]) for space in large]
        named = [(code, space) for code, space in named if not is_in_large_library(space)]
    callees, _ = parse_functions(named)
    roots, places[HASH] = scope.triage(roots)
    flow = SetFlow(
        [*roots, *callees],
        scan,
        inputs,
        properties,
        keeps_sets,
        observes_sends,
        follows_libraries=scope.follows_libraries,
    )
    try:
        flow.find_uses(roots)
    except OutOfWork as stop:
        places[UNREAD].append(location(stop.function.code, None))
    for use in flow.places:
        if warning := scope.warning_for(use):
            places.setdefault(warning, []).append(location(use.function.code, use.first_line))
    if EXACT_TYPE not in scope.closed:
        places[EXACT_TYPE] = [location(f.code, line) for f, line in flow.type_tests]
    for function in dict.fromkeys(function for function, _ in flow.summaries):
        places[HASH] += [location(function.code, line) for line in hash_uses(function)]
    yield from (wording or describe)(places, {code: order_names(code) for code in unreadable})


def relevant_code(scan: Scan, executed: Container[int]) -> list[Compiled]:
    """Return the user's code, and the library code that has run."""
    return [
        (code, namespace)
        for key, (code, namespace) in scan.code.items()
        if key in executed or (origin_of(namespace) is Origin.USER and not is_for_display(code))
    ]


def library_callees(callers: Iterable[Compiled], candidates: Iterable[Compiled]) -> list[Compiled]:
    """Return the library functions among `candidates` that the callers name, directly or not."""
    by_name: dict[str, list[Compiled]] = {}
    for code, namespace in candidates:
        if origin_of(namespace) is Origin.LIBRARY:
            by_name.setdefault(callable_name(code), []).append((code, namespace))
    found = [entry for c, _ in callers for name in c.co_names for entry in by_name.pop(name, ())]
    for code, _ in found:  # the list grows during the loop
        found += [entry for name in code.co_names for entry in by_name.pop(name, ())]
    return found


def describe(places: Places, unreadable: Unreadable) -> Iterator[CodedWarning]:
    """Yield a warning for each kind of hole in `places`, and for risky code that has no source."""
    for template, where in places.items():
        if where:
            yield template.reworded(template.format(format_places(where)))
    if names := set[str]().union(*unreadable.values()):
        functions = format_places(code.co_qualname for code in unreadable if unreadable[code])
        yield NO_SOURCE.reworded(NO_SOURCE.format(functions, ", ".join(sorted(names))))


def order_names(code: CodeType) -> set[str]:
    """Return the names in `code` that suggest a use of sets or hashes.

    `__hash__` is exempt. So is `__init__`, since the search tries every order of a set that is
    stored in a node.
    """
    if code.co_name in ("__init__", "__hash__"):
        return set()
    builds_set = any(step.opname == "BUILD_SET" for step in get_instructions(code))
    return ORDER_NAMES.intersection(code.co_names) | ({"set"} if builds_set else set())


def external_uses(
    function: Function, attributes: Mapping[str, object], stubbed: Container[str]
) -> Iterator[tuple[CodedWarning, int]]:
    """Yield (warning, line) for each use of the outside world that a profile hook cannot see.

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
    from .printed import OutputFlow

    flow = OutputFlow(function, function.scope())
    parent = flow.parents[node]
    is_getenv = getattr(parent, "func", None) is node and called_name(parent) == "getenv"
    return flow.is_printed(parent if is_getenv else node)


def hash_uses(function: Function) -> Iterator[int]:
    """Yield each line outside `__hash__` that uses the built-in `hash`, or calls `__hash__`."""
    code = function.code
    if "__hash__" in code.co_qualname.split("."):
        return
    local = {*code.co_varnames, *code.co_cellvars, *code.co_freevars}
    scope = ({} if "hash" in local else {"hash": hash}) | function.scope()
    nodes = [node for statement in function.body for node in ast.walk(statement)]
    # `hash(key)` as a statement only tests that the key is hashable.
    discarded = {getattr(node.value, "func", None) for node in nodes if isinstance(node, ast.Expr)}
    for node in nodes:
        if isinstance(node, ast.Name | ast.Attribute) and node not in discarded:
            if resolve(node, scope, {}) is hash:
                yield node.lineno
        elif isinstance(node, ast.Call) and getattr(node.func, "attr", "") == "__hash__":
            yield node.lineno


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
    """Return whether calling `value` reaches a clock or randomness without a profile event."""
    if type(value) is partial:
        return is_external(value.func) or is_hidden_call(value.func)
    owner = stored_attribute(value, "__self__") if is_routine(value) else None
    return type(owner).__module__ == "numpy.random.mtrand"
