"""The ladder of scopes in a hunt of a bundled protocol or a variant."""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import fields, replace
from time import monotonic
from typing import Any

from roamcheck import native
from roamcheck.checker.papers.hunts.findings import SeedFinding
from roamcheck.checker.papers.hunts.hunt import Hunt
from roamcheck.checker.papers.hunts.result import HuntResult
from roamcheck.checker.papers.hunts.search import HuntSearch
from roamcheck.checker.papers.hunts.system import HuntSystem
from roamcheck.checker.scopes.ladder import Ladder
from roamcheck.checker.support.options import EngineOptions

from .check import caveats
from .result import ResultOfScopes
from .scopes import Scope, Sizes

# The cheapest first, by the times of the repair. Neighbours of one size share their tables.
RUNGS = (
    Scope(Sizes(1), 2),
    Scope(Sizes(2), 3),
    Scope(Sizes(2), 2, counts_pending=True),
    Scope(Sizes(2, filters=2), 1, varies_events=False),
    Scope(Sizes(2, filters=2), 2, varies_events=False, counts_pending=True),
    Scope(Sizes(3), 2),
    Scope(Sizes(2, events=2), 3),
    Scope(Sizes(3, filters=2), 2, varies_events=False),
    Scope(Sizes(2, filters=2), 2, counts_pending=True),
    Scope(Sizes(2), 3, counts_pending=True),
    Scope(Sizes(2, subscribers=2), 1),
    Scope(Sizes(4), 1),
    Scope(Sizes(3), 2, counts_pending=True),
    Scope(Sizes(3, events=2), 2),
    Scope(Sizes(3), 3),
    Scope(Sizes(4, filters=2), 1, varies_events=False),
)
DOUBTFUL_STATES = 200_000  # fewer than in a check, since a later scope may have the bug


def run_hunt(system: HuntSystem, **options: Any) -> HuntResult:
    """Hunt, with a ladder if only `seconds` limits it. `options` are those of `HuntSearch`."""
    search = HuntSearch(system, **options)
    scopes = rungs_within(system.hunt)
    if search.max_runs is not None or not scopes or not native.is_built():
        return search.run()
    ladder = BrokerLadder(search, scopes)
    result = search.run(between_batches=ladder.take_turn)
    ladder.steps.close()
    disagreements = (*result.disagreements, *ladder.scope_search.disagreements)
    if ladder.inherited is not None:
        base = system.config.protocol
        note = f"the scopes are left out, since {base} violates {ladder.inherited} in them"
        return replace(result, notes=(note,), disagreements=disagreements)
    results = tuple(each for each in ladder.scope_search.results if each.states)
    closed = [each for each in results if each.is_closed]
    parts = {field.name: getattr(result, field.name) for field in fields(result)}
    parts["warnings"] = tuple(dict.fromkeys((*result.warnings, *caveats(closed))))
    parts["disagreements"] = disagreements
    return ResultOfScopes(**parts, scopes=results)


def rungs_within(hunt: Hunt) -> list[Scope]:
    """Return the scopes whose networks a hunt can draw. None has a limited number of moves."""
    if hunt.limits_moves:
        return []
    return [
        scope
        for scope in RUNGS
        if scope.sizes.brokers in hunt.brokers
        and scope.sizes.subscribers in (hunt.subscribers or range(1, scope.sizes.brokers + 1))
    ]


class BrokerLadder(Ladder):
    """Each turn is a level of a search. It stops at its first failure."""

    search: HuntSearch

    def __init__(self, search: HuntSearch, scopes: list[Scope]) -> None:
        from .search import ScopeSearch  # which needs the extension

        super().__init__(search)
        self.scopes = scopes
        self.inherited: str | None = None  # with `regressions`, what the base violates in a scope
        hunt = search.system.hunt
        if hunt.limits_losses:  # a scope would lose any number of messages
            scenario = hunt.config.scenario
            scenario = replace(scenario, free=replace(scenario.free, losses=0))
            hunt = replace(hunt, config=replace(hunt.config, scenario=scenario))
        options = EngineOptions(first=True, workers=search.worker_count)
        self.scope_search = ScopeSearch(hunt, self.keep, options, doubtful_states=DOUBTFUL_STATES)

    def keep(self, finding: SeedFinding) -> None:
        """A scope cannot be searched beyond a failure, so one of the base's ends the ladder."""
        if self.search.regressions and finding.blame == "inherited":
            self.inherited = finding.name
        else:
            self.search.keep(finding)

    def climb(self) -> Generator[None, None, None]:
        for scope in self.scopes:
            if not self.scope_search.is_over:
                yield from self.scope_search.close(scope)

    def advance(self) -> None:
        self.scope_search.deadline = monotonic() + self.seconds_left
        super().advance()
        if self.scope_search.results:
            self.search.show_progress(f"closing {self.scope_search.results[-1].scope.label()}")
