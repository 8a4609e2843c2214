"""Connect the papers' protocols to the generic loop that runs seeds and examines failures."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from roamcheck.checker.families.long_bursts import LENGTH, Threshold, find_threshold
from roamcheck.checker.hunts.interface import SeedHunter, SiftedRun
from roamcheck.checker.hunts.totals import AT_STEP_LIMIT, RunFacts, Unfinished
from roamcheck.checker.papers.families.blame import (
    recorded_run,
    run_outcome,
)
from roamcheck.checker.papers.families.findings import ScenarioExaminer, SeedFinding
from roamcheck.checker.papers.families.monitor import AT_REST, NEVER_AT_REST
from roamcheck.checker.papers.families.runs import BrokerRun
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.papers.hunts.reach import VariantReach
from roamcheck.checker.papers.hunts.regressions import regression_run
from roamcheck.checker.papers.variants.waiting import NO_REPLAY, needs_replay
from roamcheck.checker.support.text import plural
from roamcheck.nodes.guards.purity import Guards
from roamcheck.nodes.warning_codes import Code, CodedWarning

NEED_OWED_EVENT = ("delivered", "eventual-delivery")
NEED_EVENT = ("no-duplicate", "no-replay", "publisher-order")  # only a published one breaks these


def never_judged_warning(name: str) -> CodedWarning:
    text = f"no run became quiescent, so none has judged {name}; raise --steps or --seeds"
    if name in NEED_OWED_EVENT:
        text = (
            f"no run was quiescent with an event owed to an attached subscriber, so none has judged"
            f" {name}; raise --seeds, --moves or --steps"
        )
    if name in NEED_EVENT:
        text = (
            f"no run published an event, so none has judged {name}; raise --moves, or widen --kinds"
        )
    return CodedWarning(Code.NEVER_JUDGED, text, name)


class ScenarioHunter(ScenarioExaminer, SeedHunter[BrokerRun, SeedFinding]):
    def __init__(self, hunter: Hunter) -> None:
        super().__init__(hunter)
        self.hunter = hunter
        # Create `VariantReach` now: it reads source files, which is forbidden inside `guarded`.
        self.reach = None if hunter.guards is None else VariantReach(hunter)

    def run(self, seed: int) -> BrokerRun:
        self.hunter.checks.seeks_expiring = True
        if self.hunter.hunt.regressions:
            run = regression_run(self.hunter, self.reach, seed)
        elif self.reach is None:
            run = self.hunter.run(seed)
        else:
            run = self.reach.watch(partial(self.hunter.run, seed))
        self.hunter.checks.seeks_expiring = False
        return run if self.reach is None else self.reach.stamped(run)

    def sifted_run(self, seed: int) -> SiftedRun[BrokerRun]:
        run = self.run(seed)
        return SiftedRun(run, is_cut_short=bool(run.failures or run.inherited))

    def facts(self, run: BrokerRun) -> RunFacts:
        names = self.unjudged(run)
        checks = self.hunter.checks
        lacks_replay = needs_replay(checks.layout, checks.names) and not run.has_replayed
        return RunFacts(
            warnings={run.expiring[1].label: run.expiring[1]} if run.expiring else {},
            given_up=run.given_up or (),
            unjudged={name: never_judged_warning(name) for name in names},
            is_cut_off=run.is_cut_off,
            unfinished=self.unfinished(run, names) if run.is_cut_off and names else None,
            missed_lines=run.missed_lines,
            unused=[*run.unused, NO_REPLAY] if lacks_replay else run.unused,
            far_limits=run.far_limits,
        )

    def unfinished(self, run: BrokerRun, unchecked: list[str]) -> Unfinished:
        how = AT_STEP_LIMIT
        if run.length != self.hunter.hunt.max_steps:  # see `RunningBrokers.patience`
            how = "stayed busy long after the last move (--steps cannot extend that wait)"
        return Unfinished(
            rank=[self.size(run)],
            size=plural(self.size(run), "broker"),
            unchecked=unchecked,
            what_happened=f"{how}, which left {', '.join(unchecked)} unchecked there",
        )

    def unjudged(self, run: BrokerRun) -> list[str]:
        missed = set() if run.has_owed else {*NEED_OWED_EVENT}
        # A run that was stopped while busy has not tested the properties that need quiescence.
        # Earlier quiescence does not count, since a later move may have started a livelock.
        if run.is_cut_off or not run.has_rested:
            own = (prop.name for prop in self.hunter.checks.own_at_rest)
            missed = {*AT_REST, *NEVER_AT_REST, *own}
        if run.peaks is not None and not (run.peaks.events or run.failures):
            missed.update(NEED_EVENT)
        config = self.hunter.hunt.config
        missed -= {each.property for each in run.failures}
        return [n for n in config.properties if n in missed and not config.not_applicable(n)]

    def guards(self) -> list[Guards]:
        return [] if self.hunter.guards is None else [self.hunter.guards]

    def warnings(self) -> list[CodedWarning]:
        hunt = self.hunter.hunt
        guards = self.hunter.guards
        return [*hunt.config.unsupported(hunt.selected), *(guards.warnings() if guards else ())]

    def shrink(self, run: BrokerRun) -> BrokerRun:
        if run.has_long_burst:
            run = shortest_burst(self.hunter, run)
            if run.threshold is not None:
                return run
        return super().shrink(run)


def shortest_burst(hunter: Hunter, run: BrokerRun) -> BrokerRun:
    """Shorten the run's long burst as far as possible, keeping the same failure and blame.

    A long burst repeats one move up to about a thousand times. Each try reruns the same seed.
    """
    failure = run.failure
    burst = run.long_burst
    assert failure is not None
    assert burst is not None
    outcome = run_outcome(hunter, run, failure)
    best = run

    def fails(length: int) -> bool:
        nonlocal best
        draw = partial(hunter.draw_long_burst, burst.seed, burst._replace(length=length))
        tried = recorded_run(hunter, draw, run.setup.waived).led_by(failure.property)
        if tried.failure is None or tried.failure.kind() != failure.kind():
            return False
        if outcome != "fails" and run_outcome(hunter, tried, failure) not in ("survives", outcome):
            return False
        best = tried
        return True

    # A complete burst has LENGTH or 2 * LENGTH moves. A length in between means that the failure
    # ended the burst early. That failure usually needs every move, so first try one move fewer.
    is_cut_short = LENGTH < burst.length < 2 * LENGTH
    if is_cut_short and not fails(burst.length - 1):
        return replace(run, threshold=Threshold(burst.length, burst.length - 1))
    threshold = find_threshold(fails, burst.length - is_cut_short, hunter.hunt.limits)
    return replace(best, threshold=threshold)
