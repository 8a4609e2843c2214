"""What a search shares with the check that runs it, and with the searches before and after it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol, TypeVar, cast

from roamcheck.checker.verdicts.findings import NO_FINDINGS, Findings

if TYPE_CHECKING:
    from roamcheck.model.compiler.cut_offs import CutOffs

    from .normal_form import NormalForm

T = TypeVar("T")
Row = tuple[int, ...]  # a state, as one value id per slot


class Cache:
    """Holds one object of each class, so that an engine can keep what only it has a type for."""

    def __init__(self) -> None:
        self.objects: dict[type, object] = {}

    def get(self, kind: type[T]) -> T | None:
        return cast("T | None", self.objects.get(kind))

    def pop(self, kind: type[T]) -> T | None:
        return cast("T | None", self.objects.pop(kind, None))

    def put(self, value: T) -> T:
        """Keep `value` in place of any other of its class, and return it."""
        self.objects[type(value)] = value
        return value

    def clear(self) -> None:
        self.objects.clear()


class NoCache(Cache):
    """Keeps nothing, so that a search's memory is freed when it ends."""

    def put(self, value: T) -> T:
        return value


NO_CACHE = NoCache()


class SymmetryGroup(Protocol):
    """The permutations of interchangeable nodes; see `engines/symmetry/canonical.py`."""

    @property
    def names(self) -> Sequence[str]: ...

    def representatives(self, values: Sequence[object]) -> Callable[[Row], Row]:
        """Return a function that maps all renamings of a row to one. Its ids index `values`."""


class SearchContext(NamedTuple):
    """The checker's own state for the search of one model. A lone search needs none."""

    findings: Findings = NO_FINDINGS  # receives the paths as they are found
    # Memo tables and suspended searches. It outlives a rebuild that only adds steps to the model.
    cache: Cache = NO_CACHE
    for_audit: Cache = NO_CACHE  # receives the search in Python, whose memo tables the audit tests
    symmetry: SymmetryGroup | None = None  # if there is one, the search must reduce by it
    cut_offs: CutOffs | None = None  # is told of steps that stay within the state constraint
    max_memory: int | None = None  # the bytes at which a search in Python stops
    form: NormalForm | None = None  # the compiled engine then knows states by their normal forms


NO_CONTEXT = SearchContext()
