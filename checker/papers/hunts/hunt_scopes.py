"""Add searches of scopes to a time-limited hunt.

The *ladder* is a fixed list of ever more costly scopes. Their search takes turns with the random
runs, and finds deep bugs that those miss.
"""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import fields, replace
from time import monotonic
from typing import Any

from roamcheck import native
from roamcheck.checker.hunts.ladder import Ladder
from roamcheck.checker.papers.families.findings import SeedFinding
from roamcheck.checker.papers.families.hunt import Hunt
from roamcheck.checker.papers.families.result import HuntResult
from roamcheck.checker.papers.families.system import HuntSystem
from roamcheck.checker.papers.scopes.check import caveats, with_expiring
from roamcheck.checker.papers.scopes.result import ResultOfScopes, growth_traces
from roamcheck.checker.papers.scopes.scopes import Scope, Sizes, loses_messages
from roamcheck.checker.support.options import EngineOptions
lazy from roamcheck.checker.papers.scopes.search import ScopeSearch

from .search import HuntSearch

# The scopes, cheapest first, as timed on the repaired protocol. Consecutive scopes of one size
# share their memoized results.
LADDER = (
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
# How many more states are explored once a search looks endless. `check` allows more, but here the
# time may be better spent on a later scope.
DOUBTFUL_STATES = 200_000


def run_hunt(system: HuntSystem, **options: Any) -> HuntResult:
    """Run a hunt and return its result. Scopes are searched too if only time limits the hunt.

    `options` are passed to `HuntSearch`.
    """
    search = HuntSearch(system, **options)
    scopes = scopes_within(system.hunt)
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
    parts["warning_traces"] = {**result.warning_traces, **growth_traces(results)}
    parts["disagreements"] = disagreements
    has_queues = any(each.has_queues for each in results)  # each scope then states its own losses
    if system.hunt.limits_losses and loses_messages(system.hunt) and not has_queues:
        parts["notes"] = (*result.notes, "the scopes lose no messages, since --losses is given")
    return with_expiring(ResultOfScopes(**parts, scopes=results), ladder.scope_search)


def scopes_within(hunt: Hunt) -> list[Scope]:
    """Return the scopes in `LADDER` whose sizes the hunt allows.

    Return none if the hunt limits the number of moves, which a scope cannot do.
    """
    if hunt.limits_moves:
        return []
    return [
        replace(scope, losses=ladder_losses(hunt, scope))
        for scope in LADDER
        if scope.sizes.brokers in hunt.brokers
        and scope.sizes.subscribers in (hunt.subscribers or range(1, scope.sizes.brokers + 1))
    ]


def ladder_losses(hunt: Hunt, scope: Scope) -> int:
    """Return how many messages a scope of the ladder may lose between two idle states.

    `--losses` limits a whole run, which a scope cannot do, so the scope then loses none. With
    several brokers, a second loss would keep the ladder from reaching its later scopes.
    """
    if hunt.limits_losses or not loses_messages(hunt):
        return 0
    return hunt.config.scenario.free.losses if scope.sizes.brokers == 1 else 1


class BrokerLadder(Ladder):
    """The search of a hunt's scopes, one breadth-first level per turn, up to the first failure."""

    search: HuntSearch

    def __init__(self, search: HuntSearch, scopes: list[Scope]) -> None:
        super().__init__(search)
        self.scopes = scopes
        # The name of a failure that `--regressions` ignored because the unchanged protocol has it
        # too.
        self.inherited: str | None = None
        hunt = search.system.hunt
        options = EngineOptions(first=True, workers=search.worker_count)
        self.scope_search = ScopeSearch(hunt, self.keep, options, doubtful_states=DOUBTFUL_STATES)

    def keep(self, finding: SeedFinding) -> None:
        """Pass a finding to the hunt, unless `--regressions` excludes it.

        That option excludes failures that the unchanged protocol has too. Such a failure still ends
        the ladder, since a scope cannot be searched beyond it.
        """
        if self.search.regressions and finding.blame == "inherited":
            self.inherited = finding.name
        else:
            self.search.keep(finding)

    def climb(self) -> Generator[None]:
        for scope in self.scopes:
            if not self.scope_search.is_over:
                yield from self.scope_search.close(scope)

    def advance(self) -> None:
        self.scope_search.deadline = monotonic() + self.seconds_left
        super().advance()
        if self.scope_search.results:
            self.search.show_progress(f"closing {self.scope_search.results[-1].scope.label()}")
