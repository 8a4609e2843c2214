"""`Judgement`: what a run has shown of its properties, and why it has ended."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace

from roamcheck.checker.core.live.sparse_slots import SparseState
from roamcheck.checker.hunts.interface import Failure
from roamcheck.checker.hunts.networks.runs import Ending
from roamcheck.checker.verdicts.failures import NO_EXCEPTION, summarize
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.violation import Violation

from .properties import Part, RunProperty, WatchedProperty


class Judgement:
    def __init__(self) -> None:
        self.ending: Ending | None = None  # None while the run goes on
        self.failures: list[Failure] = []
        self.exception: HandlerError | None = None  # that has ended the run
        self.judged: set[RunProperty] = set()  # those that had a chance to fail
        # These are as in `FastRun`.
        self.loop: int | None = None
        self.reached: set[str] = set()
        self.false_in_cycle: set[str] = set()

    def end(self, reason: Ending) -> None:
        """The first reason stands, unless a property has failed."""
        self.ending = Ending.VIOLATION if self.failures else self.ending or reason

    def accept_as_held(self) -> None:
        """Revise the ending of a run that has met a bound only after it had held for long."""
        self.ending = Ending.HELD

    def fail(self, *failures: Failure) -> None:
        """End the run, if there are any."""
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


def generalized(failure: Failure) -> Failure:
    """Keep only the property, or the type of an exception.

    A user's message names nodes and values, so each run would otherwise fail in a kind of its own.
    The trace gets the message from `fire`.
    """
    name, conjunct = failure.kind()
    kind = conjunct.partition(":")[0] if name == NO_EXCEPTION else name
    return replace(failure, violation=Violation(kind))
