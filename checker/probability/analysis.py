"""Compute how likely each property is to be violated under random message loss.

This module runs the three phases. It explores the model's states, solves for the probabilities, and
*audits* the search by running some steps again on ordinary objects. The search may stop early, once
further states cannot change the printed digits.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass, field, fields, replace
from time import monotonic

from roamcheck import native
from roamcheck.checker.core.audit.lockstep import MAX_LENGTH, Claims
from roamcheck.checker.core.audit.run import DISAGREES, default_budget, lockstep_for, outcome
from roamcheck.checker.core.dispatch import Observer
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.system import ModelBuilder, System, Uses
from roamcheck.checker.engines.handover import SLOT_BYTES, STATE_BYTES
from roamcheck.checker.engines.memoized.resumption import adopt
from roamcheck.checker.engines.reference import PROGRESS_INTERVAL
from roamcheck.checker.support.collector import gc_disabled
from roamcheck.checker.support.interrupts import check_interrupt, defer_interrupts
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.support.system_memory import OUT_OF_MEMORY
from roamcheck.checker.verdicts.audit_report import Audit
from roamcheck.checker.verdicts.failures import NO_EXCEPTION, summarize
from roamcheck.checker.verdicts.gate import Gate, accepted_labels
from roamcheck.checker.verdicts.stats import Stats
from roamcheck.checker.verdicts.unreached import unjudged_deadline_warnings
from roamcheck.checker.verdicts.verdict import Holds, NotApplicable, Progress
from roamcheck.model.compiler.layout import Channel, NodeLayout
from roamcheck.model.interface import Model, Property, PropertyKind
from roamcheck.nodes.entropy.measuring import DRAWS
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.guards.barrier import as_callback
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .deferrals import refuse_observable_deferrals
from .interval import PRECISION
from .loss_pairs import keys_of, validate_loss
from .rates import Loss, format_loss
from .result import NOTHING_KNOWN, ProbabilityResult, PropertyProbability
from .search import LossSearch
from .unstated import with_assumptions_tried
lazy from .estimates import Estimates
lazy from .graph import LossGraph

# `reduce` has no effect.
OPTIONS = ("max_states", "max_depth", "max_memory", "reduce", "audit", "strict", "accept")
DEFAULT_MAX_STATES = 5_000_000
GRAPH_BYTES = 800  # the memory per state for its edges and the solver's arrays
# When to test for the first time whether the search can stop: after this much `LossSearch.work`, or
# this many layers. A layer holds the states that need the same number of losses.
FIRST_TEST_WORK = 150_000
FIRST_TEST_LAYERS = 32
# Maps a number of states to a probability. A larger search may stop if reaching an unexplored state
# is less likely than that. Without this rule, a result of 0 would never be precise enough. The
# solver itself resolves nothing below 1e-280.
NEGLIGIBLE = {0: 1e-250, 50_000: 1e-30, 500_000: 1e-12}
SETTLED = "further losses are too unlikely to matter"
NO_GOALS = "a goal is about some execution, not about each one"


def probability_of(
    system: System,
    losses: Sequence[Loss],
    options: EngineOptions | None = None,
    progress: Observer | None = None,
) -> list[ProbabilityResult]:
    """Return a result for each of `losses`, all from one search. Raises RoamcheckError."""
    options = options or EngineOptions()
    validate(losses, options)

    def analyse(system: System, options: EngineOptions) -> list[ProbabilityResult]:
        return analysed(system, losses, options, progress)

    results = analyse(system, options)
    if not isinstance(system, NetworkSystem) or results[0].stats.interrupted:
        return results
    try:
        return with_assumptions_tried(results, system, options, analyse)
    except KeyboardInterrupt:
        return interrupted(results)


def asked_warnings(warnings: Sequence[CodedWarning], system: System) -> tuple[CodedWarning, ...]:
    """Return the warnings, with one for each vacuous property that the user has asked about."""
    vacuous = {str(each.subject): each for each in warnings if each.code is Code.VACUOUS}
    unasked = system.unasked({*vacuous})
    others = (each for each in warnings if each.code is not Code.VACUOUS)
    return (*others, *(each for name, each in vacuous.items() if name not in unasked))


def interrupted(results: Sequence[ProbabilityResult]) -> list[ProbabilityResult]:
    return [replace(each, stats=replace(each.stats, interrupted=True)) for each in results]


def analysed(
    system: System, losses: Sequence[Loss], options: EngineOptions, progress: Observer | None
) -> list[ProbabilityResult]:
    """Search the system as it is, and return a result for each of `losses`."""
    keys = keys_of(losses)
    is_keyed = all(isinstance(loss, Mapping) for loss in losses)
    if keys and not is_keyed:  # build this model only to reject unknown keys
        system.with_random_losses(keys).with_model(lambda _: None)
    builder = system.with_random_losses(keys if is_keyed else None).builder()
    obstacle = "it would merge executions that differ in fairness"
    builder.prepare(Uses(merged_dicts=True, symmetry_obstacle=obstacle))
    analysis = Analysis(builder, losses, options, as_callback(progress), monotonic())
    results = []
    try:
        # Bounds are sound only once the model is built and its deferred checks have passed. So
        # Ctrl-C takes effect only where the search, the solver or the audit polls for it.
        with defer_interrupts():
            results = builder.with_layout(analysis.attempt)
    except KeyboardInterrupt:
        if not results:
            raise
        return interrupted(results)
    return results


def validate(losses: Sequence[Loss], options: EngineOptions) -> None:
    if not losses:
        raise UsageError("loss: expected at least one rate")
    for loss in losses:
        validate_loss(loss)
    options.validate("tabled")
    accepted_labels(options.accept)
    for name in (each.name for each in fields(options) if each.name not in OPTIONS):
        if getattr(options, name) != getattr(EngineOptions(), name):
            raise UsageError(f"probability takes no {name}; it takes {', '.join(OPTIONS)}")
    if not native.is_built():
        raise UsageError(f"probability is unavailable: {native.why_missing()}")


@dataclass
class Analysis:
    """One computation of probabilities. `builder` calls `attempt` for each build of the model."""

    builder: ModelBuilder
    losses: Sequence[Loss]
    options: EngineOptions
    progress: Observer | None
    began: float
    interrupted: bool = False  # kept here so that it survives a restart of the search
    earlier_draws: int = field(default_factory=lambda: DRAWS.count)

    def attempt(self, model: Model, layout: NodeLayout) -> list[ProbabilityResult]:
        if self.builder.system.learned.clock_readers:
            raise UsageError(
                "probability cannot take a model that reads a clock, whose states never repeat;"
                " estimate the probability with `simulate --loss`"
            )
        self.refuse_draws()
        skipped = self.skipped(model)
        # Resume the previous search if the rebuilt model has only gained steps.
        context = self.builder.context
        search = context.cache.get(LossSearch)
        if search is None or not adopt(search, model, context):
            search = context.cache.put(LossSearch(model, self.options.max_depth, context))
        search.prepare(self.losses)
        run = AnalysisRun(
            self, search, layout, [p for p in model.properties if p.name not in skipped]
        )
        with gc_disabled():
            run.finish()
        stats = replace(run.stats(), seconds=monotonic() - self.began)
        warnings = asked_warnings([*run.warnings()], self.builder.system)
        gate = Gate.of(self.options.strict, self.options.accept)
        return [
            ProbabilityResult(
                system=self.builder.system,
                loss=loss,
                properties={prop.name: row[prop.name] for prop in run.listed()},
                no_exception=row[NO_EXCEPTION],
                stats=stats,
                skipped=skipped,
                warnings=warnings,
                audit=run.audit,
                needed_losses=needed,
                gate=replace(gate, of_model=self.builder.system.accepted),
            )
            for loss, row, needed in zip(self.losses, run.table, run.needed_losses, strict=True)
        ]

    def refuse_draws(self) -> None:
        """Raise UsageError if a node has drawn, since the search treats that as a free choice."""
        if DRAWS.count != self.earlier_draws:
            raise UsageError(
                "probability cannot take a model that draws random values, since it weighs only"
                " losses; estimate the probability with `simulate --loss`, or use self.choose"
            )

    def skipped(self, model: Model) -> dict[str, str]:
        """Return, by name, why a property gets no probability.

        Raises UsageError if the user has selected such a property.
        """
        verdicts = self.builder.review().all_verdicts(
            {prop.name: Holds() for prop in model.properties}
        )
        skipped = {name: v.why for name, v in verdicts.items() if isinstance(v, NotApplicable)}
        for prop in model.properties:
            if prop.kind is PropertyKind.REACHABILITY:
                skipped[prop.name] = NO_GOALS
        for name in self.builder.system.selected:
            if name in skipped:
                raise UsageError(f"{name} has no probability: {skipped[name]}")
        return skipped

    def limit(self, model: Model) -> tuple[int, str]:
        """Return how many states may be found, and the name of that limit."""
        options = self.options
        limits = []
        if options.max_states is not None or options.max_memory is None:
            states = options.max_states or DEFAULT_MAX_STATES
            limits.append((states, f"the limit of {states:,} states found"))
        if options.max_memory is not None:
            size = STATE_BYTES + GRAPH_BYTES + 2 * SLOT_BYTES * len(model.layout.slots)
            limits.append((options.max_memory // size, "the memory limit"))
        return min(limits)


class AnalysisRun:
    """The search of one build of the model, and what is known of the probabilities so far."""

    def __init__(
        self, analysis: Analysis, search: LossSearch, layout: NodeLayout, properties: list[Property]
    ) -> None:
        self.analysis = analysis
        self.builder = analysis.builder
        self.search = search
        self.layout = layout
        self.properties = {prop.name: prop for prop in properties}
        self.properties.setdefault(
            NO_EXCEPTION, Property(NO_EXCEPTION, PropertyKind.EVERY_STATE, ())
        )
        # For each loss rate, the bounds by property. They are always sound, since a second Ctrl-C
        # may return them at any time.
        self.table = [dict.fromkeys(self.properties, NOTHING_KNOWN) for _ in analysis.losses]
        self.needed_losses: list[dict[str, int]] = [{} for _ in analysis.losses]  # by property
        self.estimates: Estimates | None = None
        self.deferrals: list[tuple[Channel, list[int]]] = []  # where messages wait, by channel
        self.task = ""  # what the solver is working on
        self.stopped: str | None = None
        self.audit: Audit | None = None

    def finish(self) -> None:
        """Search, solve and audit. After an interrupt, only solving is done."""
        with self.may_stop():
            self.explore()
        with self.may_stop():
            self.solve()
            if not self.analysis.interrupted:
                self.run_audit()
        # Only now is it known whether a property reads the messages in flight.
        refuse_observable_deferrals(self.search, self.layout, self.deferrals)

    @contextmanager
    def may_stop(self) -> Iterator[None]:
        try:
            yield
        except KeyboardInterrupt:
            self.analysis.interrupted = True
        except MemoryError:
            self.search.ids.clear()  # free memory for the solver
            self.stopped = OUT_OF_MEMORY

    def explore(self) -> None:
        """Search to the end, to a limit, or until further states cannot change the digits."""
        search = self.search
        limit, limit_name = self.analysis.limit(search.model)
        due_work = FIRST_TEST_WORK
        due_layer = FIRST_TEST_LAYERS
        widest = 0
        while not search.is_complete and not self.analysis.interrupted:
            if len(search.states) > limit:
                self.stopped = limit_name
                return
            overdue = 4 * due_work  # one layer alone can be infinite
            search.explore_layer(overdue, limit, self.analysis.progress)
            self.analysis.refuse_draws()
            work = search.work
            widest = max(widest, len(search.next_layer))
            # If the layers shrink, put off the test for stopping early. The search will probably
            # finish, which makes a probability of 0 exact.
            is_growing = not search.queue and len(search.next_layer) == widest
            is_due = work >= (due_work if is_growing else overdue) or search.layer >= due_layer
            if is_due and not search.is_complete:
                if self.is_settled():
                    self.stopped = SETTLED
                    return
                due_work = max(due_work, 3 * work)
                due_layer = max(due_layer, 2 * search.layer)
            elif search.layer == 0 and not search.is_complete:
                # Evaluate the properties early. That may restart the search, which is cheapest now.
                for prop in self.properties.values():
                    self.current_estimates().objective(prop, search.loss_pairs.rates[0])
        if search.is_complete and search.is_too_deep:
            self.stopped = f"the limit of depth {search.depth_limit}"

    def current_estimates(self) -> Estimates:
        """Return the solver of the states that have been expanded so far."""
        if self.estimates is None or self.estimates.graph.count < len(self.search.expanded):
            self.estimates = None  # free the previous one first
            self.report("analysing the graph")
            graph = LossGraph(self.search)
            self.deferrals = [*graph.deferrals()]
            refuse_observable_deferrals(self.search, self.layout, self.deferrals)
            self.estimates = Estimates(graph, self.poll)
        return self.estimates

    def report(self, task: str) -> None:
        self.task = task
        if self.analysis.progress is None:
            return
        search = self.search
        snapshot = Progress(
            states=len(search.states),
            transitions=sum(search.fired),
            frontier=len(search.states) - len(search.expanded),
            depth=search.depth(len(search.states) - 1),
            seconds=monotonic() - self.analysis.began,
            task=task,
        )
        # If the progress callback has interrupted the search, it would raise again.
        with suppress(KeyboardInterrupt) if self.analysis.interrupted else nullcontext():
            self.analysis.progress(snapshot)

    def poll(self) -> None:
        """Report that the solver is working. Raises KeyboardInterrupt."""
        if not self.analysis.interrupted:  # the solver still runs after the first Ctrl-C
            check_interrupt()
        if monotonic() >= self.search.next_report:
            self.search.next_report = monotonic() + PROGRESS_INTERVAL
            self.report(self.task)

    def enter(self, index: int, prop: Property) -> PropertyProbability:
        """Solve a property for the loss rate at `index`, and store and return the result."""
        estimates = self.current_estimates()
        label = self.builder.system.label(prop.name)
        self.report(f"solving {label} at loss {format_loss(self.analysis.losses[index])}")
        found = estimates.probability(prop, self.search.loss_pairs.rates[index])
        self.table[index][prop.name] = found
        self.analysis.interrupted |= estimates.interrupted
        return found

    def solve(self) -> None:
        for index in range(len(self.table)):
            for prop in self.properties.values():
                if self.enter(index, prop).max_bounds.lower and not self.analysis.interrupted:
                    self.count_losses(index, prop)

    def count_losses(self, index: int, prop: Property) -> None:
        """Record the fewest lost messages that allow a violation, if any number does."""
        # Cap the rates: at a rate of 1, a loss is the only outcome and would go uncounted.
        rates = [min(rate, 0.5) for rate in self.search.loss_pairs.rates[index]]
        needed = self.current_estimates().objective(prop, rates).needed_losses
        if needed is not None:
            self.needed_losses[index][prop.name] = needed

    def is_settled(self) -> bool:
        """Return whether the search can stop, because more states would not change the results."""
        estimates = self.current_estimates()
        states = len(self.search.expanded)
        negligible = max(value for least, value in NEGLIGIBLE.items() if states >= least)
        for index, rates in enumerate(self.search.loss_pairs.rates):
            for prop in self.listed():
                found = self.enter(index, prop)
                for lower, upper in (found.min_bounds, found.max_bounds):
                    harmless = max(negligible, PRECISION / 10 * (lower or upper))
                    # Go on only if an unexplored state is likely enough to be reached. Wide bounds
                    # may instead come from a state constraint, and then more states do not help.
                    if upper - lower > harmless and estimates.unexplored(rates) > harmless:
                        return False
        return True

    def listed(self) -> list[Property]:
        is_shown = (
            self.search.exception is not None
            or len(self.properties) == 1
            or NO_EXCEPTION in self.builder.system.selected
            or any(row[NO_EXCEPTION].max_bounds.lower for row in self.table)
        )
        return [prop for name, prop in self.properties.items() if is_shown or name != NO_EXCEPTION]

    def run_audit(self) -> None:
        """Check the memoized steps against ordinary objects. Discard all results if they differ."""
        budget = self.analysis.options.audit
        if budget == 0:
            return
        self.builder.verify()  # a search that has to be repeated needs no audit
        # Audit only steps, not verdicts: the audit may drop messages that cannot be lost here.
        claims = Claims(
            (), found_exception=True, skipped_orders=self.builder.review().has_skipped_orders
        )
        lockstep = lockstep_for(self.builder, self.search.model, self.search, claims)
        if lockstep is None:
            return
        stats = self.stats()
        steps = budget or default_budget(stats, lockstep.model, lockstep.base_steps)
        self.audit = outcome(lockstep, lockstep.run(steps, min(2 * stats.depth + 10, MAX_LENGTH)))
        if self.audit.disagreement is not None:
            self.table = [dict.fromkeys(row, NOTHING_KNOWN) for row in self.table]

    @property
    def is_complete(self) -> bool:
        return self.search.is_complete and not self.search.is_too_deep

    def stats(self) -> Stats:
        search = self.search
        return Stats(
            states=len(search.expanded),
            transitions=len(search.graph.steps),
            depth=search.depth(len(search.states) - 1),
            complete=self.is_complete,
            interrupted=self.analysis.interrupted,
            stopped=self.stopped,
            bounds=search.model.describe_bounds() if search.pruned else None,
        )

    def warnings(self) -> Iterator[CodedWarning]:
        """Yield the warnings that `check` would give for a pass, then those about probabilities."""
        search = self.search
        model = search.model
        exploration = search.result(self.is_complete, self.analysis.interrupted)
        is_waiting = self.estimates is not None and self.estimates.may_wait_forever()
        exploration = replace(
            exploration,
            counts=replace(exploration.counts, waiting_cycles=int(is_waiting)),
            verdicts={prop.name: Holds() for prop in model.properties},
            bounded=False,  # the intervals already allow for what a constraint cuts off
        )
        yield from self.builder.review().warnings(model, exploration)
        yield from unjudged_deadline_warnings(self.properties.values(), "`probability`")
        if self.audit is not None and self.audit.disagreement is not None:
            lines = [f"{DISAGREES}, so nothing is known", *self.audit.lines()]
            yield CodedWarning(Code.FAILED_AUDIT, "\n".join(lines))
        if search.exception is not None:
            yield CodedWarning(
                Code.EXCLUDED_RUN,
                f"a handler raises {summarize(search.exception)}; the other properties count such"
                " an execution as unexplored, and `check` shows a trace",
            )
        if self.estimates is not None and self.is_complete:
            yield from self.estimates.graph.warnings(self.properties.values())
