"""Run all executions with no deviation, then all with one, and so on.

Plans form a tree: an execution proposes those that branch from it. Level 2 of a cluster has
millions, too many to keep. So this is iterative deepening. Each level walks the tree from its root,
and repeats the few executions of lower levels to get their branches again.

Any step may ask for a rebuild of the model, and Ctrl-C may come at any time. So a plan stays on the
stack until its execution has been dealt with.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import partial
from math import inf

from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.support.interrupts import check_interrupt
from roamcheck.checker.core.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.explorer.sampling.sampler import NeedsGraph, Sampler, StopSampling
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.compiler.predicates.properties import function_label
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.learned import Learned
from roamcheck.programs.live.confirmation.leads import Lead
from roamcheck.programs.live.executor import CannotStart
from roamcheck.programs.live.planned.execution import End, Execution
from roamcheck.programs.live.planned.plans import TOLERANCE, Plan
from roamcheck.programs.searches.random_runs import ProgramRuns

# Why a property cannot pass, although no execution has violated it.
DOUBTS = {
    End.LOST: "an execution did not repeat the steps before its deviation, so some were left out",
    End.EXCEPTION: "an exception ended some executions early",
}
UNJUDGED = "an execution had to end before this was met"
STARVED = (
    "an execution reached the bound on steps before the timer of {node} from {site} fired; slow"
    " down the faster loops, or list them in dormant_timers"
)
NEVER_QUIESCENT = "it fails at the end of an execution whose timers keep it from coming to rest"


class DeviationSearch:
    """Explores the levels up to `limit`, through all builds of a model with the common clock."""

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self.steps_left = inf  # for a caller that has other searches to run
        self.latest: Execution | None = None
        self.lead_key = 0  # in `Leads.by_seed`; negative, unlike the seeds of random runs
        self.begin()

    def begin(self) -> None:
        self.root = Plan()
        self.stack = [self.root]  # the last one is next
        self.level = 0
        self.completed_level = -1
        self.done: Counter[int] = Counter()  # executions, by level
        self.known = Counter({0: 1})  # those that have been proposed so far
        self.endings: Counter[End] = Counter()
        self.bounds: set[str] = set()  # of the model, that have cut an execution off
        self.doubts: dict[str, str] = {}  # by property
        self.learned: Learned | None = None  # selects the model in which the natural run ended
        # An execution that fails is run again, to go on beyond the failure.
        self.counted_as: End | None = None
        self.counted_steps = 0
        self.ignored: set[str] = set()

    @property
    def is_finished(self) -> bool:
        return not self.stack

    def advance(self, runs: ProgramRuns) -> bool:
        """Run one execution, and return whether it has given a lead. Raises StopSampling."""
        if runs.findings.leads.is_interrupted:  # that was put off to confirm a lead
            raise KeyboardInterrupt
        if self.confirm_leads(runs):
            return True
        try:
            execution = self.latest = self.execute(runs)
        except CannotStart:
            self.branch([])
            return False
        except (HandlerError, Unrepeatable):  # the former while the nodes start
            raise NeedsGraph from None
        if self.is_outdated(execution, runs.executor.layout.learned):
            self.begin()
            return False
        self.count(execution, runs)
        if names := [*execution.run.failures, *execution.goals.suspected]:
            self.lead_key -= 1
            leads = [lead_of(execution, name, runs.sampler) for name in names]
            runs.findings.leads.by_seed[self.lead_key] = leads
            return self.confirm_leads(runs)
        self.note_gaps(execution, runs)
        self.branch(execution.branches)
        return False

    def execute(self, runs: ProgramRuns) -> Execution:
        """Run the next plan, and again for as long as that corrects its habits."""
        decided = {*runs.sampler.suspicions, *self.ignored}
        execute = partial(
            Execution,
            runs.observer,
            limit=self.limit,
            liveness=[prop for prop in runs.findings.watched() if prop.name not in decided],
            ignored=self.ignored,
            on_step=partial(self.heed, runs.sampler),
        )
        while True:
            execution = runs.findings.guarded(self.run_plan, execute)
            if execution.habits == execution.plan.habits:
                return execution
            self.stack[-1] = execution.plan._replace(habits=execution.habits)

    def run_plan(self, execute: Callable[..., Execution]) -> Execution:
        return execute(self.stack[-1])

    def heed(self, sampler: Sampler, _length: int) -> None:
        """Keep a long execution visible, and within the reach of Ctrl-C and the limits."""
        check_interrupt()
        sampler.show_progress()
        self.steps_left -= 1
        if sampler.seconds_left <= 0 or self.steps_left < 0:
            raise StopSampling

    def is_outdated(self, execution: Execution, learned: Learned) -> bool:
        """Return whether a rebuild has changed the executions that are done.

        Most rebuilds only add steps that none of them has needed.
        """
        if self.learned is None:
            self.learned = learned
        is_lost = execution.end is End.LOST
        return learned.runtime_settings != self.learned.runtime_settings or (
            is_lost and learned != self.learned
        )

    def count(self, execution: Execution, runs: ProgramRuns) -> None:
        if execution.plan.level < self.level:
            return
        if execution.end is End.IMPOSSIBLE:
            self.known[self.level] -= 1
            return
        steps = len(execution.run.taken)
        if self.counted_as is None:
            self.done[self.level] += 1
            runs.count(steps)
        elif self.counted_as is End.FAILURE:
            self.endings[End.FAILURE] -= 1
            runs.sampler.recount(self.counted_steps, steps)
        else:
            return
        self.counted_steps = steps
        self.counted_as = execution.end
        self.endings[execution.end] += 1

    def confirm_leads(self, runs: ProgramRuns) -> bool:
        """Confirm the leads that this build has not seen, and return whether there were any."""
        findings = runs.findings
        keys = [key for key in findings.leads.by_seed if key < 0 and key not in findings.examined]
        for key in keys:
            leads = findings.leads.by_seed[key]
            findings.confirm_leads(key, runs.observer)
            runs.observer = runs.make_observer()
            # One from an earlier build may have been dropped, and then deserves another try.
            layout = runs.sampler.model.layout
            self.ignored |= {lead.name for lead in leads if lead.layout is layout}
        return bool(keys)

    def note_gaps(self, execution: Execution, runs: ProgramRuns) -> None:
        """Record what the verdict must say about an execution that has shown no failure."""
        run = execution.run
        doubts = dict.fromkeys(execution.goals.unjudged, UNJUDGED)
        everything = [NO_EXCEPTION, *runs.findings.properties]
        if execution.end in DOUBTS:
            doubts = dict.fromkeys(everything, DOUBTS[execution.end])
        elif (timer := execution.starved) is not None:
            doubts = dict.fromkeys(everything, STARVED.format(node=timer.node, site=timer.site[0]))
        elif execution.end is End.CUT_OFF:
            exceeded = runs.executor.bounds.exceeded
            names = [name for name, places in exceeded.items() if places]
            if (constraint := runs.builder.system.network.constraint) is not None:
                names.append(f"constraint={function_label(constraint)}")
            self.bounds.update(names)
            # A bound may exclude deviations, but without the natural run nothing has been shown.
            if not execution.plan.moves:
                doubts |= {p.name: UNJUDGED for p in execution.goals.unmet_since(len(run.taken))}
        doubts |= dict.fromkeys(execution.failing_when_calm, NEVER_QUIESCENT)
        self.doubts = doubts | self.doubts

    def branch(self, branches: list[Plan]) -> None:
        """Replace a plan by those of its branches that this level needs."""
        plan = self.stack.pop()
        self.counted_as = None
        self.ignored = set()
        if not plan.moves:
            self.root = plan  # with its habits
        if plan.level == self.level:
            self.known.update(each.level for each in branches)
        self.stack += [each for each in reversed(branches) if each.level <= self.level]
        self.stack.sort(key=urgency)
        if not self.stack:
            self.known[self.level] = self.done[self.level]
            higher = [level for level in self.known if level > self.level]
            self.completed_level = min(higher) - 1 if higher else self.limit
            if higher:
                self.level = min(higher)
                self.stack = [self.root]


def urgency(plan: Plan) -> tuple[int, bool]:
    """The deepest plans go first, which keeps the stack small. Of those, short delays do."""
    return plan.cost, sum(plan.delays) <= MICROSECONDS + TOLERANCE


def lead_of(execution: Execution, name: str, sampler: Sampler) -> Lead:
    """Return a failure or suspicion as it is. To shrink it would add deviations."""
    run = execution.run
    calm = execution.goals.suspected.get(name)
    turns = run.turns if calm is None else run.turns[: execution.goals.unmet[name].start]
    return Lead(
        name,
        origin=run.origin,
        turns=turns,
        steps=execution.executor.model.steps,
        layout=sampler.model.layout,
        sampled_length=len(turns),
        found_length=len(turns),
        counts=(sampler.run_count, sampler.steps, sampler.max_depth),
        calm=calm,
        deviations=tuple(execution.log.entries),
    )
