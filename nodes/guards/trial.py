"""Give doubtful code a trial instead of a refusal.

A handler that logs how long it took, or fills a memo table, is as good as pure. One that stores the
time, or shares that table with another node, is not. No scan can tell them apart. So in a
*trial*, a sample of the calls is repeated before a verdict, once with the shared state as it is by
then, and once with the state from before the search. A different result is a refusal. Agreement
proves nothing, so it leaves a warning.
"""

from __future__ import annotations

import weakref
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any, NamedTuple

from roamcheck.nodes.errors import RebuildModel
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .external import declaration
from .watches import Watch

FIRST_RECORDS = 1_000  # calls that are kept; later ones only at the interval
RECORD_INTERVAL = 256
MAX_RECORDS = 2_000
# A table that an earlier check has filled may never change again, although results depend on it.
# By address, each object that handlers have changed: its name, and what keeps that address valid.
EVER_CHANGED: dict[int, tuple[str, object]] = {}


class Record(NamedTuple):
    """A finished call. Two results count as the same if `key` maps them to equal values."""

    where: object
    key: Callable[[Any], object]
    repeat: Callable[[], Any]
    result: Any

    def is_repeatable(self) -> bool:
        try:
            return self.key(self.repeat()) == self.key(self.result)
        except (RebuildModel, MemoryError):
            raise
        except Exception:
            return False


class Trial:
    """What is doubtful about some code, and the calls with which to test it."""

    def __init__(self) -> None:
        self.causes: dict[str, str] = {}  # by the name that `harmless` takes
        self.advice: dict[str, str] = {}  # for clocks, where `harmless` would hide a wrong verdict
        self.changed: list[Watch] = []  # each still has its original contents
        self.namespaces: list[Watch] = []  # in which only the first change is among `causes`
        self.calls = 0
        self.records: list[Record] = []
        self.passed: set[tuple[int, int, int]] = set()  # the counts of calls, causes and changes

    def add_change(self, name: str) -> None:
        self.causes.setdefault(name, f"{name} changes during the check")

    def count_call(self) -> bool:
        """Count a call, and return whether to add it to `records`."""
        self.calls += 1
        return len(self.records) < (FIRST_RECORDS if self.calls % RECORD_INTERVAL else MAX_RECORDS)

    def forget_calls(self) -> None:
        self.records.clear()
        self.passed.clear()

    def first_failure(self, trials: Collection[Trial]) -> Record | None:
        """Repeat the calls, and return one whose result differs.

        `trials` are this one and those of the model's other code, whose changes this code may read.
        """
        changed = [watch for trial in trials for watch in trial.changed]
        progress = self.calls, len(self.causes), len(changed)
        if progress in self.passed or not (self.causes or changed):
            return None
        latest = [watch.contents() for watch in changed]
        try:
            failure = next(self.failures(undone=()), None)
            if failure is None and changed:
                failure = next(self.failures(undone=changed), None)
        finally:
            for watch, contents in zip(changed, latest, strict=True):
                watch.restore(contents)
        if failure is None:
            self.passed.add(progress)
        return failure

    def failures(self, undone: Sequence[Watch]) -> Iterator[Record]:
        for record in self.records:
            # Of two watches of one object, the first has seen it earlier.
            for watch in reversed(undone):
                watch.restore(watch.recorded)
            if not record.is_repeatable():
                yield record

    def warnings(self) -> Iterator[CodedWarning]:
        for name, cause in self.causes.items():
            advice = self.advice.get(name, f"if none does, add {declaration(name)}")
            yield CodedWarning(
                Code.REAL_TIME if name in self.advice else Code.SHARED_STATE,
                f"{cause}, and only a sample of calls was tested for depending on that; {advice}",
                subject=name,
            )


def remember_change(name: str, owner: object) -> None:
    """Note for later checks that a handler has changed `owner`, which `harmless` calls `name`."""
    address = id(owner)
    try:
        EVER_CHANGED[address] = name, weakref.ref(owner, lambda _: EVER_CHANGED.pop(address, None))
    except TypeError:  # as for a ContextVar
        EVER_CHANGED[address] = name, owner
