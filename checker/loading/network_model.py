"""Assemble a network's `Model` from its compiled steps, properties and state constraints."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, NoReturn

from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.model.compiler.bounds import OUTSIDE_CONSTRAINT, Bounds
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.compiler.properties import (
    compile_constraint,
    compile_properties,
    function_label,
)
from roamcheck.model.interface import Layout, Model, Predicate, Step, StepContext, StepKind
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.values.snapshot import Snapshot
from roamcheck.nodes.violation import Violation


def compile_bounds(compiler: NetworkCompiler, excluded_failures: Sequence[str]) -> Bounds:
    """Return the network's state constraints."""

    def has_not_failed(values: tuple[Any, ...]) -> Violation | None:
        node = values[0].node
        return OUTSIDE_CONSTRAINT if isinstance(node, Snapshot) and node.has_failed else None

    bounds = Bounds()
    if excluded_failures:
        slots = range(len(compiler.nodes))
        bounds.add(NO_EXCEPTION, [Predicate((slot,), has_not_failed) for slot in slots])
    for fault in compiler.faults:
        fault.add_bounds(bounds)
    if constraint := compile_constraint(compiler):
        bounds.add(f"within={function_label(compiler.net.within)}", constraint)
    return bounds


def compile_model(
    compiler: NetworkCompiler, name: str, excluded_failures: Sequence[str] = ()
) -> Model:
    """Return the network's transition system with its properties. Raises ModelError."""
    properties = tuple(compile_properties(compiler))
    bounds = compile_bounds(compiler, excluded_failures)
    try:
        return replace(
            compiler.model(name),
            properties=properties,
            constraints=tuple(bounds.predicates),
            describe_bounds=bounds.describe,
            exceeded_bounds=bounds.exceeded,
        )
    except HandlerError as error:
        failure = error

    # A `start` handler raised, so there is no initial state. A model whose only step raises the
    # same error lets every command report it like any other exception.
    def start(at: StepContext) -> NoReturn:
        raise failure

    before_start = next(compiler.states_before_start())
    return Model(
        name,
        Layout(compiler.slot_specs()),
        (tuple(before_start[slot] for slot in compiler.names),),
        (Step("start", (), StepKind.PROTOCOL, start),),
        tuple(replace(prop, predicates=()) for prop in properties),
    )
