"""Try the faults that a network rules out only because the user left out a keyword.

If a seed's run passes and has relied on such an assumption (`core/unstated.py`), the seed may get a
*trial*: another run on the same graph, with that one fault allowed. A failure that needs the fault
is a doubt. Trials add to no count of the hunt, and depend only on the seed, so workers and sweeps
give the same doubts.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from copy import copy
from dataclasses import replace
from functools import partial
from operator import methodcaller
from random import Random
from typing import Any

from roamcheck.checker.core.unstated import (
    ASSUMPTIONS,
    ATOMIC_HANDLERS,
    EARLY_TIMEOUTS,
    LATE_ACCEPTS,
    MAX_EARLY_TIMEOUTS,
    TICK,
    Assumption,
    early_timeouts,
)
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.counterexamples.wording.display import display_name
from roamcheck.checker.support.collector import gc_disabled
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.model.compiler.layout import LANE
from roamcheck.nodes.errors import ModelError, UsageError
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .execution.launcher import Launcher, audit_nodes, why_not_fast
from .execution.running_network import UNCUT_ACTIONS
from .graph_hunter import GraphHunter, GraphRun
from .runs import CRASH_IN_HANDLER, Doubt, FastRun, GraphStep
from .slow_path import SearchedRun, search_graph

# A hunt needs no tick, since its programs share one clock, on which it draws the delays.
TRIED = [each for each in ASSUMPTIONS if each != TICK]
WITHOUT_SIGNS = ATOMIC_HANDLERS, LATE_ACCEPTS  # any run may have relied on these
# A trial costs about as much as the seed's own run, so only some seeds get one. The periods are
# coprime to those of bursts, which get no trial, and to those of `long_runs.py`.
SHORT_RUN = 200  # in steps
SHORT_RUN_PERIOD = 3
LONG_RUN_PERIOD = 7
# The short runs of the first seeds all get a trial of several runs, so that even a brief hunt is
# likely to meet the failure.
FIRST_SEEDS = 32
FIRST_TRIES = 4
# One run of a trial in this many is drawn anew. The others vary the seed's own run, since it may
# have needed rare moves to rely on the assumption.
FRESH_PERIOD = 4
OFFERS = 8  # the steps in a row at which a varied run is offered its fault
# The steps that only a trial may be able to take, besides those of a lane or a crash in a handler.
TRIAL_ACTIONS = frozenset({"early", "learn", "read", "end", "stall"})


class TryingHunter(GraphHunter):
    """A hunter whose runs have `doubts` in place of the warnings that a fault went untried."""

    def run(self, seed: int) -> GraphRun:
        run = super().run(seed)
        warnings = warnings_of(run)
        signs = {each: each.signs(warnings) for each in TRIED}
        run = without_warnings(run, [sign for found in signs.values() for sign in found])
        tries = tries_for(run, seed)
        for assumption in self.relied_on(run, signs) if tries else ():
            nodes = {sign.subject for sign in signs[assumption] if sign.subject}
            if assumption == EARLY_TIMEOUTS:  # code that counts its timeouts needs several
                assumption = early_timeouts(1 + seed % MAX_EARLY_TIMEOUTS)
            hunter = self.trying(assumption.changes(nodes))
            try:
                with gc_disabled():
                    trial = hunter.launched(partial(trial_of, hunter, assumption, run, seed, tries))
            except (ModelError, UsageError) as error:
                why = str(error).partition("\n")[0]
                warning = assumption.untried(f"seed {seed} is then refused ({why})")
                run = replace(run, doubts=(*run.doubts, Doubt(assumption.keyword, warning)))
                continue
            if trial.failures and (usual := self.without_fault(trial)).failures:
                return replace(usual, exercise=run.exercise, refusals=run.refusals)
            doubts = doubts_of(hunter, assumption, run, trial, seed)
            run = replace(run, doubts=(*run.doubts, *doubts))
        return run

    def relied_on(
        self, run: GraphRun, signs: Mapping[Assumption, Sequence[CodedWarning]]
    ) -> list[Assumption]:
        """Return the unstated assumptions that the run may have relied on."""
        network = self.hunt.network(run.graph)
        possible = (each for each in TRIED if signs[each] or each in WITHOUT_SIGNS)
        return [each for each in possible if each.is_open(network)]

    def trying(self, changes: Mapping[str, Any]) -> GraphHunter:
        """Return a hunter of the network with these keywords. It shares this hunter's guards."""
        hunter = copy(self)
        hunter.fast = copy(self.fast)
        hunter.hunt = hunter.fast.hunt = replace(self.hunt, tried=changes)
        return hunter

    def without_fault(self, trial: GraphRun) -> GraphRun:
        """Repeat a trial's failing run on the user's own network, as far as that is possible.

        If the run still fails, the trial has come upon an ordinary violation.
        """
        if isinstance(trial, SearchedRun):
            seed, tries, _, draw_seed = trial.origin
            return search_graph(self.hunt, trial.graph, seed, tries, draw_seed)
        usual = [*filter(is_usual, trial.steps)]
        return self.decided(self.fast.like(trial).follow(trial.graph, usual, None))

    def trace_of(self, doubt: Doubt) -> Trace | None:
        """Shrink and confirm the failure behind a doubt, and return its trace."""
        assert isinstance(doubt.run, FastRun | SearchedRun)
        return self.trying(doubt.changes).examine(doubt.run).trace


def tries_for(run: GraphRun, seed: int) -> int:
    """Return the most runs of each of the seed's trials. A burst has other bounds, and gets 0."""
    if run.failures or (isinstance(run, FastRun) and (run.long_burst or run.burst_bounds)):
        return 0
    if run.length > SHORT_RUN:
        return int(seed % LONG_RUN_PERIOD == 0)
    return FIRST_TRIES if seed < FIRST_SEEDS else int(seed % SHORT_RUN_PERIOD == 0)


def trial_of(
    hunter: GraphHunter,
    assumption: Assumption,
    usual: GraphRun,
    seed: int,
    tries: int,
    launcher: Launcher,
) -> GraphRun:
    """Make `tries` runs on the graph of `usual`. Return the first that fails, or else the last."""
    graph = usual.graph
    if why_not_fast(hunter.hunt.network(graph)) is not None:  # it has programs
        # A try of theirs is several runs, unless it only cuts a step short.
        assert isinstance(usual, SearchedRun)
        tries = tries if assumption == ATOMIC_HANDLERS else 1
        return search_graph(hunter.hunt, graph, seed, tries, usual.origin.draw_seed)
    if isinstance(usual, FastRun):  # its steps need its random values
        launcher = copy(launcher)
        launcher.draw_seed = usual.draw_seed
    for number in range(seed + 1, seed + 1 + tries):
        rng = Random(f"trial {seed} {number}")
        running = launcher.start(hunter.hunt.network(graph), graph, rng)
        if number % FRESH_PERIOD == 0 or isinstance(usual, SearchedRun):
            run = hunter.fast.random_run(running, number, rng)
        elif assumption.keyword in (ATOMIC_HANDLERS.keyword, EARLY_TIMEOUTS.keyword):
            # These faults are steps.
            with_timeouts = partial(with_early_timeouts, assumption.dropping)
            with_fault = with_cut_handler if assumption == ATOMIC_HANDLERS else with_timeouts
            follow = methodcaller("follow", [*with_fault(usual.steps, rng)])
            run = hunter.fast.scripted_run(follow, rng, None, running)
        else:
            improvise = methodcaller("improvise", usual.steps)
            run = hunter.fast.scripted_run(improvise, rng, None, running)
        if (run := hunter.traps.decided(hunter.hunt, run)).failures:
            audit_nodes(running)
            break
    return run


def window_of(places: Sequence[int], rng: Random) -> Sequence[int]:
    """Draw a few consecutive `places` at which to offer a fault, since most do not allow it."""
    start = rng.randrange(len(places) or 1)
    return places[start : start + OFFERS]


def with_early_timeouts(count: int, steps: Sequence[GraphStep], rng: Random) -> Iterator[GraphStep]:
    """Yield the steps with a timer that fires `count` times before a random message arrives."""
    window = window_of([k for k, step in enumerate(steps) if step.action == "deliver"], rng)
    for position, step in enumerate(steps):
        if position in window:
            node, peer = rng.sample(step.nodes, 2)
            yield from [GraphStep("early", (node,), peer)] * count
            yield from [GraphStep("early", (peer,), node)] * count
        yield step


def with_cut_handler(steps: Sequence[GraphStep], rng: Random) -> Iterator[GraphStep]:
    """Yield the steps with a crash in a random handler, and without the crashes before that one."""
    places = [k for k, step in enumerate(steps) if step.nodes and step.action not in UNCUT_ACTIONS]
    window = window_of(places, rng)
    restarts_at_once = rng.random() < 0.5  # so that the messages in flight still reach the node
    for position, step in enumerate(steps):
        if position in window:
            yield step._replace(action=CRASH_IN_HANDLER + step.action, choices=())
            if restarts_at_once:
                yield GraphStep("recover", step.nodes[-1:], time=step.time)
        if step.action != "fail" or not window or position > window[-1]:
            yield step


def is_usual(step: GraphStep) -> bool:
    return step.action not in TRIAL_ACTIONS and not step.action.startswith((CRASH_IN_HANDLER, LANE))


def doubts_of(
    hunter: GraphHunter, assumption: Assumption, usual: GraphRun, trial: GraphRun, seed: int
) -> Iterator[Doubt]:
    """Yield a doubt for each failure of a trial, and for each new exception that it has logged."""
    for failure in trial.failures:
        name = failure.property
        verb = "may be" if failure.is_suspected else "is"
        text = f"with seed {seed}, {display_name(name, hunter.system)} {verb} violated"
        warning = assumption.doubt(text, None if name == NO_EXCEPTION else name)
        yield Doubt(f"{name}.{assumption.keyword}", warning, hunter.hunt.tried, trial.led_by(name))
    if isinstance(trial, SearchedRun) and isinstance(usual, SearchedRun):
        for key, logged in trial.caveats.items():
            if logged.code is Code.LOGGED_EXCEPTION and key not in usual.caveats:
                warning = assumption.doubt(f"with seed {seed}, a program logs a {logged.subject}")
                yield Doubt(f"{key}.{assumption.keyword}", warning)


def warnings_of(run: GraphRun) -> list[CodedWarning]:
    searched = run.warnings if isinstance(run, SearchedRun) else ()
    return [*(run.exercise.warnings if run.exercise else ()), *searched]


def without_warnings(run: GraphRun, dropped: Sequence[CodedWarning]) -> GraphRun:
    def kept(warnings: Sequence[CodedWarning]) -> tuple[CodedWarning, ...]:
        return tuple(each for each in warnings if each not in dropped)

    if dropped and run.exercise is not None:
        run = replace(run, exercise=replace(run.exercise, warnings=kept(run.exercise.warnings)))
    if dropped and isinstance(run, SearchedRun):
        run = replace(run, warnings=kept(run.warnings))
    return run
