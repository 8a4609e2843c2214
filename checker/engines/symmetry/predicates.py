"""Verify during a search that properties treat interchangeable nodes alike.

Symmetry reduction needs this. Each predicate is wrapped, so that it tests whether all inputs in the
orbit of a new input give the same result.

Testing every input would be slow. So values that look the same to the predicates form an
*equivalence class*, and each combination of classes is tested once. This assumes that two values
which look the same still do after a renaming. If they do not, the model is rebuilt, and that
property is tested without classes.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from roamcheck.model.compiler.network_layout import slot_label
from roamcheck.model.compiler.predicates.step_properties import StepChecks
from roamcheck.model.interface import Predicate, Projection, Slot, State
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.learned import Learned, RebuildWith
from roamcheck.nodes.values.identity import identity

from .canonical import Symmetry
from .handlers import SymmetricCompiler, show
from .orbits import Equivariance, asymmetry, shortened
from .renaming import Swap

CLASS_HINT = "annotate its parameters with a class, so that it treats all nodes of a group alike"
NAME_HINT = "it must not depend on the names or their order"
NodeChange = tuple[str, NodeState, NodeState]  # a name, and its node before and after a step
Scope = frozenset[Slot]  # the slots that a predicate reads
Input = tuple[Scope, list[int]]  # a scope, and the ids of the values observed in it


class PredicateCheck(Equivariance):
    """Verifies that one property, or the state constraint, ignores swaps of symmetric names.

    A *scope* is the set of slots (state variables) that a predicate reads. The predicates on one
    scope must together give the same result as the predicates on the renamed scope. `filler`
    supplies the values of the slots that cannot affect the result.
    """

    def __init__(
        self,
        compiler: SymmetricCompiler,
        symmetry: Symmetry,
        name: str,
        predicates: Sequence[Predicate],
        filler: State,
    ) -> None:
        super().__init__([*compiler.automorphisms])
        self.compiler = compiler
        self.symmetry = symmetry
        self.name = name
        self.filler = filler
        self.by_scope: dict[Scope, list[Predicate]] = {}
        # By slot: the functions that extract what predicates see of it. None is the whole value.
        self.projections: dict[Slot, set[Projection | None]] = {}
        for predicate in predicates:
            self.by_scope.setdefault(frozenset(predicate.reads), []).append(predicate)
            for slot, projection in predicate.observed.items():
                self.projections.setdefault(slot, set()).add(projection)
        self.observe_images()
        # By swap and scope: the renamed scope.
        self.scope_images = {
            swap: {scope: self.scope_image(swap, scope) for scope in self.by_scope}
            for swap in self.swaps
        }
        # (slot, what the predicates see of its value) -> class number.
        self.class_numbers: dict[Hashable, int] = {}
        self.classes: dict[int, int] = {}  # value id -> class
        self.class_images: dict[int, list[int]] = {}  # [class][swap] -> the renamed class
        # The replacements for `predicates`, which verify each new input before they evaluate it.
        self.predicates = tuple(map(self.verifying, predicates))

    def observe_images(self) -> None:
        """Add the renamed counterpart of each slot in `projections`, such as node s2 for s1.

        If this property must be tested without classes, observe each slot's whole value.
        """
        slots = [*self.projections]
        for slot in slots:  # the list grows during the loop
            if self.name in self.compiler.learned.whole_value_properties:
                self.projections[slot] = {None}
            for generator in self.symmetry.generators:
                if (image := generator.slots[slot]) not in self.projections:
                    self.projections[image] = set()
                    slots.append(image)

    def scope_image(self, swap: Swap, scope: Scope) -> Scope:
        """Return the renamed scope. Raises ModelError if no predicate reads it."""
        image = frozenset(self.compiler.automorphisms[swap].slots[slot] for slot in scope)
        if image not in self.by_scope:
            given, missing = (", ".join(map(self.label, sorted(s))) for s in (scope, image))
            raise asymmetry(swap, f"{self.name} applies to {given}, not to {missing}", CLASS_HINT)
        return image

    def verifying(self, predicate: Predicate) -> Predicate:
        """Return a predicate that verifies the orbit of its input before it evaluates it."""
        scope = frozenset(predicate.reads)
        intern = self.symmetry.intern
        # By observed slot: its index among the predicate's arguments. Other slots cannot matter.
        positions = {slot: n for n, slot in enumerate(predicate.reads) if slot in self.projections}

        def call(function: Any, values: tuple[Any, ...]) -> Any:
            self.verify((scope, [intern(slot, values[n]) for slot, n in positions.items()]))
            return function(values)

        # Engines cache a predicate's results by what `project` returns. Returning the value's class
        # makes each new combination of classes miss the cache, so that it is verified.
        def project(slot: Slot, value: Any) -> int:
            return self.class_of(intern(slot, value))

        return replace(
            predicate,
            check=partial(call, predicate.check),
            test=partial(call, predicate.fails),
            projections={slot: partial(project, slot) for slot in positions},
        )

    def class_of(self, value_id: int) -> int:
        """Return a value's class number. Values that predicates cannot tell apart share a class."""
        if value_id not in self.classes:
            with self.symmetry.lock:
                self.classify_orbit(value_id)
        return self.classes[value_id]

    def classify_orbit(self, value_id: int) -> None:
        """Assign classes to a value and all its renamings.

        Raises RebuildWith if a swap maps two members of one class to different classes. The rebuilt
        model then observes whole values.
        """
        swapped = self.symmetry.swapped
        classes = dict[int, int]()  # value id -> class, for this orbit
        stack = [value_id]
        while stack:
            if (member := stack.pop()) not in classes:
                slot, value = self.symmetry.values[member]
                # Each projection `p` gives what a predicate sees. None means the whole value.
                key = slot, *(member if p is None else p(value) for p in self.projections[slot])
                classes[member] = self.class_numbers.setdefault(key, len(self.class_numbers))
                stack += swapped[member]
        for member, number in classes.items():
            images = [classes[image] for image in swapped[member]]
            if self.class_images.setdefault(number, images) != images:
                raise RebuildWith(Learned(whole_value_properties=frozenset({self.name})))
        self.classes |= classes

    def key(self, argument: Input) -> Hashable:
        scope, ids = argument
        return scope, *sorted(map(self.class_of, ids))

    def rename(self, swap: Swap, argument: Input) -> Input:
        scope, ids = argument
        generator = self.swaps.index(swap)
        return self.scope_images[swap][scope], [self.symmetry.swapped[i][generator] for i in ids]

    def evaluate(self, argument: Input) -> bool:
        """Return whether any predicate on the input's scope fails."""
        scope, ids = argument
        state = [*self.filler]
        for slot, value in map(self.symmetry.values.__getitem__, ids):
            state[slot] = value
        return any(p.fails((*map(state.__getitem__, p.reads),)) for p in self.by_scope[scope])

    def compare(
        self, swap: Swap, argument: Input, result: bool, image: Input, actual: bool
    ) -> None:
        """Raise ModelError unless the input `argument` and its renaming `image` agree."""
        if result != actual:
            first, second = self.describe(argument[1]), self.describe(image[1])
            example = f"{self.name} has one result for {first}, and another for {second}"
            raise asymmetry(swap, example, NAME_HINT)

    def describe(self, ids: list[int]) -> str:
        """List the slots and values of an input for an error message, without empty channels."""
        values = sorted(map(self.symmetry.values.__getitem__, ids))
        parts = (f"{self.label(s)} = {show(getattr(v, 'node', v))}" for s, v in values if v != ())
        return shortened(", ".join(parts))

    def label(self, slot: Slot) -> str:
        return slot_label(self.compiler.names[slot])


class StepPropertyCheck(Equivariance):
    """Verifies that renaming a node's step does not change which properties the step violates.

    This is for properties that compare a node before and after a step. `PredicateCheck` cannot
    cover them, since it never sees the steps that pass.
    """

    def __init__(self, checks: StepChecks) -> None:
        assert isinstance(checks.compiler, SymmetricCompiler)
        super().__init__([*checks.compiler.automorphisms])
        self.checks = checks

    def key(self, argument: NodeChange) -> Hashable:
        return identity(argument)

    def rename(self, swap: Swap, argument: NodeChange) -> Any:
        return swap(argument)

    def evaluate(self, argument: NodeChange) -> set[str]:
        name, before, after = argument
        return set(self.checks.violated(name, before.node, after.node))

    def compare(
        self, swap: Swap, argument: NodeChange, result: Any, image: NodeChange, actual: Any
    ) -> None:
        if differing := result ^ actual:
            first, second = (
                f"{name} = {show(before.node)} → {show(after.node)}"
                for name, before, after in (argument, image)
            )
            example = f"{min(differing)} has one result for {first}, and another for {second}"
            raise asymmetry(swap, example, NAME_HINT)
