"""Swap two node names inside a user's mutable objects, for symmetry reduction.

The search stores these objects frozen: a node as a *snapshot*, and a message as a *packet*. Both
hold a *form*, which encodes the object as nested tuples.
"""

from __future__ import annotations

from typing import Any

from roamcheck.model.classes.calls import NodeDefinition
from roamcheck.model.classes.lowering import Lowering
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.nodes.objects.forms import RECORD_LENGTH, TUPLE, Form, Term, UnsupportedState
from roamcheck.nodes.objects.thawing import thaw
from roamcheck.nodes.values.identity import canonical, is_same

from .applicability import SymmetryUnavailable
from .orbits import asymmetry
from .renaming import Swap
from .structure import UNIFORM_HINT


class SnapshotRenamer:
    """Swaps node names in snapshots and packets, and caches the results.

    The form is renamed, thawed into an object, and frozen again, so that its sets are back in
    canonical order.
    """

    def __init__(self, lowering: Lowering) -> None:
        self.nodes = lowering.nodes
        # `merger` makes snapshots. Node states that differ only in dict order may share a snapshot.
        self.merger = lowering.merger
        # (swap, a value's digest) -> the renamed value.
        self.images: dict[tuple[Swap, str], Any] = {}
        # (node name, class) -> constructor arguments -> the node's definition in an initial state.
        self.definitions: dict[tuple[str, type], dict[bytes, NodeDefinition]] = {}
        for states in self.nodes.initial_states:
            for name, state in states.items():
                by_arguments = self.definitions.setdefault((name, state.definition.kind), {})
                by_arguments[canonical(state.definition.arguments)] = state.definition

    def __call__(self, swap: Swap, value: Any) -> Any:
        """Return the memoized image of a snapshot or packet. Raises SymmetryUnavailable."""
        if (swap, value.digest) not in self.images:
            image = self.rename(swap, value)
            # Check that swapping twice restores the value, so both directions can be cached.
            if not is_same(self.rename(swap, image), value):
                raise SymmetryUnavailable(f"the names in {value!r} cannot be swapped reversibly")
            self.images[swap, value.digest] = image
            self.images[swap, image.digest] = value
        return self.images[swap, value.digest]

    def rename(self, swap: Swap, value: Any) -> Any:
        """Return a packet or snapshot with the names swapped, including the node's own name."""
        if not isinstance(value, MergedSnapshot):
            return self.nodes.packer.pack(self.thaw(swap, value.form))
        # A snapshot merges node states that differ only in dict order. Any of them will do.
        state = value.variants[0]
        if not state.is_thawable:
            raise SymmetryUnavailable(
                f"{value.name} cannot be copied: it has a generator, an opaque object or `ignore`"
            )
        definition = self.counterpart(swap, state.definition)
        node = self.thaw(swap, state.form)
        # Freeze the renamed node. None says that no handler call led to this state.
        renamed = self.nodes.table.intern(definition, node, swap.timers(state.timers), None)
        snapshot = self.merger.snapshot(renamed)
        return snapshot.failed if value.has_failed else snapshot

    def thaw(self, swap: Swap, form: Form) -> Any:
        """Swap the names in `form`, and rebuild an ordinary Python object from it."""
        try:
            return thaw(rename_terms(swap, form), self.nodes.references)
        except UnsupportedState as error:
            raise SymmetryUnavailable(f"a renamed value cannot be rebuilt: {error}") from None

    def counterpart(self, swap: Swap, definition: NodeDefinition) -> NodeDefinition:
        """Return the class and constructor arguments of the node with the swapped name.

        If that node has several definitions, prefer the one whose arguments are the renamed ones.
        """
        name = swap(definition.name)
        kind = definition.kind
        candidates = self.definitions.get((name, kind))
        if candidates is None:
            example = f"{definition.name} is a {kind.__name__}, but {name} is not"
            raise asymmetry(swap, example, UNIFORM_HINT)
        # A node has several definitions if its constructor's arguments vary between initial states.
        first, *others = candidates.values()
        return candidates.get(canonical(swap(definition.arguments)), first) if others else first


def rename_terms(swap: Swap, terms: tuple[Term, ...]) -> tuple[Term, ...]:
    return tuple([rename_term(swap, term) for term in terms])


def rename_term(swap: Swap, term: Term) -> Term:
    """Rename the strings in a term, but not its tags, class names or attribute names.

    A term is part of a frozen object: a scalar, (TUPLE, items), the record of an object, or another
    tagged tuple, which is left as it is.
    """
    if type(term) is not tuple:
        return swap.names.get(term, term)
    if term[0] == TUPLE:
        return TUPLE, rename_terms(swap, term[1])
    if len(term) != RECORD_LENGTH:
        return term
    style, kind, content, names, values = term
    return style, kind, rename_terms(swap, content), names, rename_terms(swap, values)
