"""Set up symmetry reduction for a search, and adjust the search's result afterwards.

The reduction visits only one of the states that differ by a renaming of interchangeable nodes. The
handlers and properties are wrapped to verify that they really treat those nodes alike.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from roamcheck.checker.engines.context import SearchContext, SymmetryGroup
from roamcheck.checker.verdicts.verdict import LIVENESS_KINDS, SYMMETRY, Exploration
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.compiler.network_layout import NetworkLayout
from roamcheck.model.compiler.predicates.properties import declared_properties
from roamcheck.model.interface import Model, Predicate, Property, Step
lazy from roamcheck.model.classes.lowering import Lowering

from .applicability import SymmetryUnavailable
from .canonical import Symmetry
from .handlers import SymmetricCompiler
from .predicates import PredicateCheck
lazy from .class_nodes import SnapshotRenamer


def symmetric_compiler(
    lowering: Lowering | None, selected: Collection[str], *arguments: Any
) -> NetworkCompiler:
    """Return a `NetworkCompiler(*arguments)` that also verifies the symmetry of user code.

    `lowering` holds the frozen form of nodes that are mutable objects, or is None. `selected` names
    the properties to check. Raises ModelError or SymmetryUnavailable.
    """
    compiler = SymmetricCompiler(*arguments)
    require_applicable(compiler, selected)
    if lowering is None:
        compiler.prepare(None)
    else:
        compiler.prepare(SnapshotRenamer(lowering))
    return compiler


class VerifiedSymmetry(NamedTuple):
    """A model's renamings, with its properties and constraints wrapped to verify their symmetry."""

    group: Symmetry
    properties: tuple[Property, ...]
    constraints: tuple[Predicate, ...]


def with_symmetry(
    model: Model, context: SearchContext, compiler: NetworkCompiler
) -> tuple[Model, SearchContext]:
    """Return the model with predicates that verify their symmetry, and a context that enables it.

    The predicates and the `Symmetry` are cached. Like the engines' tables, they are reused if the
    model is rebuilt with only more steps.
    """
    assert isinstance(compiler, SymmetricCompiler)
    if (verified := context.cache.get(VerifiedSymmetry)) is None:
        group = Symmetry(compiler.groups, compiler.automorphisms.values())

        def verifying(name: str, predicates: Sequence[Predicate]) -> tuple[Predicate, ...]:
            # Any state can supply the slots that do not affect a predicate's result.
            filler = model.initial_states[0]
            return PredicateCheck(compiler, group, name, predicates, filler).predicates

        wrapped = (replace(p, predicates=verifying(p.name, p.predicates)) for p in model.properties)
        constraints = verifying("constraint", model.constraints)
        verified = context.cache.put(VerifiedSymmetry(group, tuple(wrapped), constraints))
    model = replace(model, properties=verified.properties, constraints=verified.constraints)
    return model, context._replace(symmetry=verified.group)


def as_reduced(exploration: Exploration, model: Model, symmetry: SymmetryGroup) -> Exploration:
    """Mark a result as reduced by symmetry, and correct its list of steps that never fired.

    The search visits only one renaming of each state. So a step counts as fired if the same step
    with other symmetric names has fired.
    """
    # Longest first, so that the pattern matches "s10" rather than its prefix "s1".
    names = sorted(symmetry.names, key=len, reverse=True)
    pattern = re.compile("|".join(map(re.escape, names)))
    unfired = {*exploration.unfired}

    def shape(step: Step) -> str:
        """Return a step's text without the symmetric names, so that its renamings look the same."""
        if step.action == "partition":  # renaming may reorder its groups, so ignore them
            return step.action
        # "move" is the move's position in its list, which differs between counterparts.
        arguments = [(key, value) for key, value in step.arguments if key != "move"]
        return pattern.sub("", str([step.action, *arguments]))

    fired = {shape(step) for index, step in enumerate(model.steps) if index not in unfired}
    remaining = tuple(i for i in exploration.unfired if shape(model.steps[i]) not in fired)
    return replace(exploration, reductions=(SYMMETRY,), unfired=remaining)


def require_applicable(layout: NetworkLayout, selected: Collection[str]) -> None:
    """Raise SymmetryUnavailable for liveness, or if a built-in step depends on name order.

    `selected` names the properties to check; empty means all.
    """
    net = layout.net
    if all(len(group) < 2 for group in net.symmetric):
        raise SymmetryUnavailable("no group has two nodes")
    for name, (kind, _) in declared_properties(net):
        if kind in LIVENESS_KINDS and (name in selected or not selected):
            raise SymmetryUnavailable(
                f"it is unsound for the liveness property {name}; select the others with --property"
            )
    # A link that goes down returns its messages in sorted order, which depends on node names.
    if net.order == "any" and any(
        layout.has_handler(sender, "returned") for sender, _ in layout.breakable_links
    ):
        raise SymmetryUnavailable(
            'with order="any", a link that goes down returns its messages in sorted order'
        )
