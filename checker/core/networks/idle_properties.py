"""Warn about properties that pass without testing anything.

Such a property ignores the state, or is about a class that no node has. The usual mistake is to
read the node objects that were passed to `Network`, which never change.

To find that mistake, the property is called on test spies: dummy arguments that record any use.
Properties are deterministic, so a property that touches no spy has the same result in every
state.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dis import get_instructions
from itertools import pairwise
from types import CodeType
from typing import NoReturn

from roamcheck.checker.verdicts.verdict import Holds, Verdict, path_of
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.compiler.predicates.properties import (
    PropertyFunction,
    callable_by_name,
    class_name,
    declared_properties,
    function_label,
    initial_classes,
    required_parameters,
)
from roamcheck.model.interface import PropertyKind
from roamcheck.model.network import network_runtime
from roamcheck.nodes.analysis.bytecode import CONSTANT_LOADS
from roamcheck.nodes.analysis.none_results import is_numpy_bool
from roamcheck.nodes.analysis.origins import origin_of
from roamcheck.nodes.analysis.tracing import started_frames
from roamcheck.nodes.errors import failures_as_assertions
from roamcheck.nodes.guards.barrier import contained
from roamcheck.nodes.warning_codes import Code, CodedWarning
lazy from roamcheck.model.classes.lowering import Lowering

NO_STATE = (
    "reads nothing of the state; take a node or `net` as a parameter and read that, since the"
    " objects passed to Network and other variables do not follow the state"
)
# Python looks up these methods without `__getattribute__`, so a spy must define them. Other
# operators raise TypeError.
IMPLICIT_METHODS = ("__eq__", "__ne__", "__hash__", "__bool__", "__repr__", "__format__", "__dir__")
UNSEEN_USES = {"type", "id", "is_", "is_not", "callable"}  # uses that a spy cannot detect


def idle_properties(
    checked: Collection[str],
    verdicts: Mapping[str, Verdict],
    compiler: NetworkCompiler,
    lowering: Lowering | None,
) -> Iterator[CodedWarning]:
    """Yield a warning for each property that may have passed for the wrong reason."""
    if compiler.net.constraint is not None:
        yield from ignored_text(compiler, compiler.net.constraint)
    classes = [*initial_classes(compiler), *(lowering.nodes.handler_warnings if lowering else ())]
    runtime = network_runtime(lowering.nodes.network if lowering else compiler.net)
    for name, (kind, funcs) in declared_properties(compiler.net):
        if name not in checked or not funcs:
            continue
        verdict = verdicts.get(name)
        has_trace = verdict is not None and path_of(verdict) is not None
        is_goal = kind is PropertyKind.REACHABILITY
        if (is_goal or kind is PropertyKind.LEADS_TO) and not has_trace:
            yield from ignored_text(compiler, funcs[0])
        selectors = [
            selector
            for func in funcs
            for parameter, selector in required_parameters(func).items()
            if selector and parameter not in (*compiler.nodes, "net")
        ]
        absent = [s for s in selectors if not any(issubclass(each, s) for each in classes)]
        if absent and isinstance(verdict, Holds):
            text = f"{name} holds vacuously: no node ever is a {class_name(absent[0])}"
            yield CodedWarning(Code.UNMATCHED_PROPERTY, text, name)
        # Also skip if the runtime keeps globals in the state, since a property may then read those.
        if absent or not runtime.outside_state(funcs):
            continue
        # A property applies only to nodes of its parameters' annotated classes. If nodes can change
        # their class, the property thus depends on the state without reading it.
        tests_class = bool(selectors and compiler.changing_nodes)
        if is_goal:
            if not tests_class and constant_result(compiler, funcs[0]) is not None:
                yield blind_warning(name)
        elif kind is PropertyKind.LEADS_TO:
            # Don't warn of a `leads_to` trigger that is always true: it means "eventually".
            trigger, response = funcs
            if constant_result(compiler, trigger) is False:
                yield blind_warning(function_label(trigger))
            elif not tests_class and constant_result(compiler, response):
                yield blind_warning(function_label(response))
        elif constant_result(compiler, funcs[0]):
            yield blind_warning(name)


def blind_warning(name: str) -> CodedWarning:
    return CodedWarning(Code.BLIND_PROPERTY, f"{name} {NO_STATE}", name)


def ignored_text(compiler: NetworkCompiler, func: PropertyFunction) -> Iterator[CodedWarning]:
    label = function_label(func)
    if (text := compiler.guards.texts.get(label)) is not None:
        yield CodedWarning(
            Code.PROPERTY_RESULT,
            f"{label} returned the text {text!r}, which counted as False; in a trigger, a goal or"
            " a constraint, return True or False, as with bool(...)",
            label,
        )


def constant_result(compiler: NetworkCompiler, func: PropertyFunction) -> bool | None:
    """Return whether a property that ignores the state holds, or None if it may read the state."""
    uses: list[object] = []

    def on_use(*arguments: object) -> NoReturn:
        uses.append(arguments)  # record the use, since the property may catch the exception
        raise LookupError

    def read_net(_: object, name: str) -> dict[str, object]:
        # The names of the nodes are the same in every state.
        return (
            {node: spy(on_use, on_use) for node in compiler.nodes} if name == "nodes" else on_use()
        )

    arguments = {
        name: spy(on_use, read_net if name == "net" else on_use)
        for name in required_parameters(func)
    }
    with suppress(Exception), failures_as_assertions():
        # Block side effects, but don't report them: they may occur only with dummy arguments.
        with contained(compiler.net.harmless), started_frames() as frames:
            result = callable_by_name(func)(**arguments)
        codes = {frame.f_code for frame in frames if origin_of(frame.f_globals).is_checked}
        if not uses and not (arguments and any(map(may_use_unseen, codes))):
            return result is None or result is True or (is_numpy_bool(result) and bool(result))
    return None


def spy(on_use: object, read: object) -> object:
    methods = dict.fromkeys(IMPLICIT_METHODS, on_use) | {"__getattribute__": read}
    return type("Spy", (), methods)()


def may_use_unseen(code: CodeType) -> bool:
    """Return whether code may test a node's type or identity, which spies cannot detect.

    `is None` does not count.
    """
    return not UNSEEN_USES.isdisjoint(code.co_names) or any(
        op.opname in ("MATCH_SEQUENCE", "MATCH_MAPPING")
        or (op.opname == "IS_OP" and previous.opname not in CONSTANT_LOADS)
        for previous, op in pairwise(get_instructions(code))
    )
