"""Adapt two kinds of step to the search of a scope.

* Linking. When broker A links to broker B, B only records the link. So the step appends the call
  `link_up` to B without reading B's state. One cached result then serves for all states of B.
* Crashing. A crashed broker's links break in the order of the brokers' names. That order may
  matter, for example to the order of returned events. The search assumes that names do not matter,
  so it tests each crash in the other orders too.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache
from itertools import permutations
from typing import Any

from roamcheck.checker.papers.normal.calls import RecordingLayout
from roamcheck.checker.papers.normal.form import SOME_BROKER
from roamcheck.model.compiler.execution import StepExecution
from roamcheck.model.compiler.layout import Accesses, Channel, SlotName
from roamcheck.model.interface import SCENARIO_SEMANTICS
from roamcheck.model.network import Change
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.spec.messages import BrokerId


class ScopeLayout(RecordingLayout):
    # The first broker whose crash gave different results for different orders of its links.
    ordered_crash: str | None = None

    def __init__(self, plain: ScenarioLayout) -> None:
        super().__init__(plain)
        self.splits = cache(super().split_by_detection)  # the same few moves recur

    def broker_names(self) -> frozenset[BrokerId]:
        return super().broker_names() | {SOME_BROKER}

    def split_by_detection(
        self, falls: Sequence[Channel], cuts: Sequence[Channel] = ()
    ) -> tuple[list[Channel], list[Channel]]:
        now, later = self.splits(tuple(falls), tuple(cuts))
        return [*now], [*later]

    def begin_step(self, values: Mapping[SlotName, Any]) -> StepExecution:
        return ScopeExecution(self, values)

    def change_accesses(self, change: Change, move_input: Any = None) -> Accesses:
        reads, appends = super().change_accesses(change, move_input)
        # The step only appends a call to the broker `joined`, and need not read its state. A user's
        # broker class is the exception: its method `linked` may raise, and only a step can report
        # that.
        for _, joined, _ in () if self.protocol.has_own_broker else change.opens:
            reads.remove(joined)  # removes one mention; the step may have another reason to read it
            appends.append(joined)
        return reads, appends


class ScopeExecution(StepExecution):
    layout: ScopeLayout

    def call(self, node: str, event: str, *arguments: Any, connection: int | None = None) -> None:
        if event == "link_up" and node not in self.values:
            self.append(node, (event, *arguments))
        else:
            super().call(node, event, *arguments)

    def apply_change(self, change: Change) -> Iterator[StepExecution]:
        links = tuple(link for link in change.falls if link[1] in self.layout.broker)
        if len(links) < 2 or self.layout.ordered_crash is not None:
            return super().apply_change(change)
        clients = tuple(link for link in change.falls if link not in links)
        _, *orders = permutations(links)
        others = [self.result_of(replace(change, falls=(*clients, *order))) for order in orders]
        (after,) = super().apply_change(change)
        if any(other != (after.values, after.appended) for other in others):
            self.layout.ordered_crash = links[0][0]
        return iter([after])

    def result_of(self, change: Change) -> object:
        try:
            (after,) = StepExecution.apply_change(self.fork(), change)
        except Exception as error:
            if not SCENARIO_SEMANTICS.is_failure(error):
                raise
            return error
        return after.values, after.appended
