"""Define the objects that a check passes to a search engine, besides the model and the options.

One check may run several searches, for example after it rebuilds the model. Through a
`SearchContext`, they share caches and report counterexamples.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple, Protocol, cast

from roamcheck.checker.verdicts.recorder import NO_RECORDER, PathRecorder
lazy from roamcheck.model.compiler.cut_offs import CutOffs

lazy from .normal_form import NormalForm

Row = tuple[int, ...]  # a state, as one value id per slot


class Cache:
    """A store of one object per class, in which engines keep objects of their own types."""

    def __init__(self) -> None:
        self.objects: dict[type, object] = {}

    def get[T](self, kind: type[T]) -> T | None:
        return cast("T | None", self.objects.get(kind))

    def pop[T](self, kind: type[T]) -> T | None:
        return cast("T | None", self.objects.pop(kind, None))

    def put[T](self, value: T) -> T:
        """Keep `value` in place of any other of its class, and return it."""
        self.objects[type(value)] = value
        return value

    def clear(self) -> None:
        self.objects.clear()


class NoCache(Cache):
    """Keeps nothing, so that a search's memory is freed when it ends."""

    def put[T](self, value: T) -> T:
        return value


NO_CACHE = NoCache()


class SymmetryGroup(Protocol):
    """The permutations of interchangeable nodes; see `engines/symmetry/canonical.py`."""

    @property
    def names(self) -> Sequence[str]: ...

    def representatives(self, values: Sequence[object]) -> Callable[[Row], Row]:
        """Return a function that maps all renamings of a state to the same representative.

        A state is a row of indices into `values`.
        """


class SearchContext(NamedTuple):
    """The caches, reductions and listeners that a check gives a search. All are optional."""

    recorder: PathRecorder = NO_RECORDER  # receives counterexamples as they are found
    # Keeps memo tables and suspended searches. They survive a rebuild that only adds steps.
    cache: Cache = NO_CACHE
    # Receives the Python engine's search, so that its memo tables can be tested afterwards.
    for_audit: Cache = NO_CACHE
    symmetry: SymmetryGroup | None = None  # if set, the search must use symmetry reduction
    cut_offs: CutOffs | None = None  # is told of steps that stay within the state constraint
    max_memory: int | None = None  # the bytes at which a search in Python stops
    form: NormalForm | None = None  # if set, the compiled engine merges states of equal form


NO_CONTEXT = SearchContext()
