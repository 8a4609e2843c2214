"""Add exhaustive checks of small graphs to a hunt of a user's model.

The checks keep two rules of a hunt. They start only from connected graphs. And the model's
`at_most` limits the moves, such as link changes: a failure that needs more moves is only a warning.
"""

from __future__ import annotations

from collections.abc import Generator
from contextlib import suppress
from dataclasses import dataclass, fields, replace
from functools import partial
from typing import Any

from roamcheck.checker.hunts.ladder import Ladder
from roamcheck.checker.scopes.networks.confirmation import GraphTrace
from roamcheck.checker.scopes.networks.findings import finding_of
from roamcheck.checker.scopes.networks.search import GraphScopeSearch
from roamcheck.checker.scopes.networks.system import GraphScope
from roamcheck.checker.scopes.verdict import ListsScopes
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.support.text import shell_command
from roamcheck.checker.support.time_limit import TimeLimit, TimeLimitReached
from roamcheck.checker.verdicts.verdict import Progress
from roamcheck.model.scoped import paces_itself
from roamcheck.nodes.errors import ModelError, UsageError
from roamcheck.nodes.warning_codes import Code, CodedWarning, distinct

from .search import GraphResult, GraphSearch
from .system import GraphSystem

# The scopes to check, as (nodes, concurrent moves), the cheapest first.
LADDER = ((2, 1), (3, 1), (2, 2), (3, 2), (4, 1), (3, 3), (4, 2), (5, 1))
MIN_SECONDS = 2.0  # with less time, a scope would do little but compile its model


@dataclass(frozen=True, repr=False, kw_only=True)
class GraphResultWithScopes(ListsScopes, GraphResult):
    """The result of a hunt that has also searched scopes."""


def run_graph_hunt(system: GraphSystem, **options: Any) -> GraphResult:
    """Run a hunt. Add the exhaustive checks if its only limit is `seconds`.

    `options` are passed to `GraphSearch`.
    """
    search = GraphSearch(system, **options)
    scopes = [
        GraphScope(nodes, overlap, starts_connected=True)
        for nodes, overlap in LADDER
        if nodes in system.hunt.nodes and overlap <= system.network.concurrent_moves
    ]
    if paces_itself(system.network):
        own = (replace(scope, overlap=None, keeps_bounds=True) for scope in scopes)
        scopes = [*dict.fromkeys(own)]
    if search.max_runs is not None or search.obstacle or system.hunt.topology or not scopes:
        return search.run()
    ladder = GraphLadder(search, scopes)
    result = search.run(between_batches=ladder.take_turn)
    parts = {field.name: getattr(result, field.name) for field in fields(result)}
    skips = [each for each in ladder.scope_search.warnings if each.code is Code.SKIPPED_GRAPH]
    parts["warnings"] = *distinct([*result.warnings, *skips]), *ladder.warnings
    parts["notes"] = *result.notes, *ladder.notes
    parts["disagreements"] = *result.disagreements, *ladder.scope_search.disagreements
    searched = (each for each in ladder.scope_search.scopes if each.states)
    return GraphResultWithScopes(**parts, scopes=tuple(searched))


class GraphLadder(Ladder):
    """A ladder that checks one scope per turn. A check cannot pause, so each has a time limit."""

    def __init__(self, search: GraphSearch, scopes: list[GraphScope]) -> None:
        super().__init__(search)
        self.scopes = scopes
        self.hunt = search.system.hunt
        self.warnings: list[CodedWarning] = []
        self.notes: list[str] = []
        self.scope_search = GraphScopeSearch(
            self.hunt, EngineOptions(audit=0), self.observe, self.keep, diagnoses=False
        )
        self.scope_search.settled.update(search.goals)

    def observe(self, scope: GraphScope, progress: Progress) -> None:
        check_interrupt()  # the hunt defers Ctrl-C, so poll for it
        self.search.show_progress(f"closing {scope.label()}")

    def keep(self, name: str, found: GraphTrace) -> None:
        finding = finding_of(self.hunt, self.scope_search.scopes[-1].scope, name, found)
        if finding.exceeded is None:
            self.search.keep(finding)
            self.scope_search.is_over = self.search.is_over()
            return
        self.warnings.append(
            CodedWarning(
                Code.BEYOND_BOUND,
                f"{finding.shown_name} fails after {found.optional_moves} moves, beyond the model's"
                f" at_most={finding.exceeded}; see"
                f" `{shell_command(*finding.check_command())}`",
                subject=name,
            )
        )

    def climb(self) -> Generator[None]:
        search = self.scope_search
        open_sizes: set[int] = set()
        # Take half of the time that is left now, since planning the random runs may have been slow.
        self.allowance = (self.seconds - self.search.elapsed) / 2
        self.seconds_left = self.allowance
        for scope in self.scopes:
            if search.is_over or scope.nodes in open_sizes:
                continue
            if self.seconds_left <= (MIN_SECONDS if open_sizes else 0):
                return
            # Keep time for the next scope: a counter that grows for ever can make this one endless.
            limit = TimeLimit(min(self.seconds_left, max(self.seconds_left / 2, MIN_SECONDS)))
            try:
                with suppress(TimeLimitReached):
                    limit.run(partial(search.close, scope))
            except (ModelError, UsageError) as error:  # perhaps caused by moves beyond `at_most`
                self.notes.append(f"the scopes from {scope.label()} on are left out: {error}")
                return
            if limit.has_stopped:
                search.scopes[-1].why_open = "its share of the hunt's time ran out"
                if scope.keeps_bounds:  # the next scope only adds nodes, so it would time out too
                    return
                open_sizes.add(scope.nodes)
            yield
