"""Test code that may be impure by repeating its calls, instead of rejecting it outright.

The checker needs handlers that depend only on their input. A handler that logs its duration or
fills a memo table is as good as pure. A handler that stores the time, or shares that table with
another node, is not. No static scan can tell the two apart.

So such code gets a trial. Before a verdict, a sample of its calls is repeated: once with the shared
state as it is then, and once with the shared state from before the search. A different result is an
error. Equal results prove nothing, so they leave a warning, unless the changed state is a memo of a
form that `memos.py` knows.
"""

from __future__ import annotations

import weakref
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any, NamedTuple

from roamcheck.nodes.errors import RebuildModel
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .external import declaration
from .watches import Watch

# The first FIRST_RECORDS calls are recorded, and then every RECORD_INTERVAL-th, up to MAX_RECORDS.
FIRST_RECORDS = 1_000
RECORD_INTERVAL = 256
MAX_RECORDS = 2_000
# The objects that handlers have changed in any check of this process, as {address: (name, reference
# to the object)}. A later check may not see them change: a memo table may already be full, and
# still affect results.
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
        except RebuildModel, MemoryError:
            raise
        except Exception:
            return False


class Trial:
    """The reasons to doubt that some code is pure, and a sample of its calls to repeat."""

    def __init__(self, is_memo: Callable[[str], bool] = lambda name: False) -> None:
        self.is_memo = is_memo  # whether the source shows that a changed global affects no result
        self.causes: dict[str, str] = {}  # each reason, by the name to list in `harmless`
        # The advice to show for each clock that was read. The usual advice, to list the cause in
        # `harmless`, could hide a wrong verdict.
        self.advice: dict[str, str] = {}
        self.changed: list[Watch] = []  # changed objects; `recorded` is the original
        # The watches of changed modules, classes and objects. Each may have several changed
        # attributes, of which `causes` may name only the first.
        self.namespaces: list[Watch] = []
        self.calls = 0
        self.records: list[Record] = []
        # The numbers of calls, causes and changed objects at each trial that passed.
        self.passed: set[tuple[int, int, int]] = set()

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
        """Repeat the recorded calls, and return the first whose result differs, or None.

        `trials` are all of the model's trials. They are needed because this code may read what
        other code has changed.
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
            # Restore in reverse: if two watches cover one object, the first has the older contents.
            for watch in reversed(undone):
                watch.restore(watch.recorded)
            if not record.is_repeatable():
                yield record

    def warnings(self) -> Iterator[CodedWarning]:
        for name, cause in self.causes.items():
            if self.is_memo(name):
                continue
            advice = self.advice.get(name, f"if none does, add {declaration(name)}")
            yield CodedWarning(
                Code.REAL_TIME if name in self.advice else Code.SHARED_STATE,
                f"{cause}, and only a sample of calls was tested for depending on that; {advice}",
                subject=name,
            )


def remember_change(name: str, owner: object) -> None:
    """Record for later checks that a handler has changed the object `owner`, known as `name`."""
    address = id(owner)
    try:
        EVER_CHANGED[address] = name, weakref.ref(owner, lambda _: EVER_CHANGED.pop(address, None))
    except TypeError:  # as for a ContextVar
        EVER_CHANGED[address] = name, owner
