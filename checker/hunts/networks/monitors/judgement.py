"""Record the outcome of one random run: which properties failed, and why the run ended."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from roamcheck.checker.families.findings import Failure
from roamcheck.checker.hunts.networks.runs import Ending, Unproved
from roamcheck.checker.hunts.networks.sparse.slots import SparseState
from roamcheck.checker.verdicts.failures import NO_EXCEPTION, summarize
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.violation import Violation

from .properties import Part, RunProperty, WatchedProperty


class Judgement:
    def __init__(self) -> None:
        self.ending: Ending | None = None  # None while the run goes on
        self.failures: list[Failure] = []
        self.exception: HandlerError | None = None  # the error that ended the run, if any
        self.judged: set[RunProperty] = set()  # the properties that had a chance to fail
        # The start of the run's final cycle, the goals reached, and the `when_quiescent` properties
        # that were false in that cycle.
        self.loop: int | None = None
        self.reached: set[str] = set()
        self.false_in_cycle: set[str] = set()
        self.unproved: Unproved | None = None  # the failures that are left to a search

    def end(self, reason: Ending) -> None:
        """End the run. An earlier reason is kept, but any failure makes the ending VIOLATION."""
        self.ending = Ending.VIOLATION if self.failures else self.ending or reason

    def accept_as_held(self) -> None:
        """Count the run as passed: its properties had held for long before it hit a bound."""
        self.ending = Ending.HELD

    def fail(self, *failures: Failure) -> None:
        """Record the `failures`, if there are any, and end the run as a violation."""
        if failures:
            self.failures += failures
            self.ending = Ending.VIOLATION

    def fail_with(self, error: HandlerError) -> None:
        self.exception = error
        self.fail(Failure(NO_EXCEPTION, Violation(summarize(error))))

    def watch(
        self,
        properties: Iterable[WatchedProperty],
        state: SparseState,
        changed: Collection[Part] | None = None,
    ) -> None:
        """Call the properties in this state, and end the run if one is violated."""
        if self.failures and any(each.property == NO_EXCEPTION for each in self.failures):
            return  # the handler has left its node half changed
        for prop in properties:
            self.judged.add(prop)
            if prop.name in self.reached or not (flag := prop.flag(state, changed)):
                continue
            if prop.kind is PropertyKind.REACHABILITY:
                self.reached.add(prop.name)
            else:
                self.fail(flag)
