"""Check a system with acknowledged links by searching a coarser model, whose links are queues.

The queues allow all that the frames can do under any number of losses, so what holds on queues
holds. A violation on queues may need more losses than the user allows. So it is reported only once
it has been repeated on frames, or a search of the frames has found one too.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from roamcheck.checker.core.check import CheckSetup
from roamcheck.checker.core.dispatch import TABLED, Engine, Observer
from roamcheck.checker.core.results.assembly import has_claim
from roamcheck.checker.core.results.early import EarlyViolation
from roamcheck.checker.core.results.replay import Execution, build_trace
from roamcheck.checker.core.results.result import PropertyResult, Result
from roamcheck.checker.core.system import System
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.support.facts import coverage_line, detail
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.support.time_limit import never_forced
from roamcheck.checker.verdicts.recorder import PathRecorder
from roamcheck.checker.verdicts.verdict import QUEUES, Counterexample, Unconfirmed, Violated
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import ModelError, ReplayMismatch
from roamcheck.nodes.support.records import record
lazy from roamcheck.checker.core.audit.run import audited

ON_QUEUES = "acknowledged links were searched as queues, which cover any number of losses"


@record()
class QueueCheck:
    """One check of `system`. `run_search` takes a system and the last five fields."""

    system: System
    queues: System  # `system` with queues for its acknowledged links
    obstacle: str | None  # why only the frames may be searched
    steps_on_frames: Callable[[Model, Trace], tuple[tuple[int, ...], int | None] | None]
    run_search: Callable[..., Result]
    engine: Engine
    options: EngineOptions
    progress: Observer | None
    setup: CheckSetup
    recorder: PathRecorder

    def __post_init__(self) -> None:
        self.frames = self.system.builder()

    def result(self) -> Result:
        """Search the queues and confirm the result on frames, or else search the frames."""
        if why := self.option_obstacle() or self.obstacle:
            return self.search_frames(why)
        setup = replace(self.setup, on_violation=self.setup.on_violation and self.announce)
        arguments = self.engine, self.options, self.progress, setup, self.recorder
        try:
            coarse = self.run_search(self.queues, *arguments)
        except ModelError as error:  # if the queues are not to blame, the frames raise it again
            return self.search_frames(str(error))
        if coarse.failure is not None and not coarse.stats.interrupted:
            return self.search_frames("a step raised an exception")
        result = self.frames.with_model(partial(self.on_frames, coarse.lenient))
        if result.disagreements or (result.audit and result.audit.disagreement):
            return self.search_frames("a rerun disagreed with the search of queues")
        unconfirmed = [name for name in coarse.traces if name not in result.traces]
        return self.settled(result, unconfirmed).gated(coarse.gate)

    def option_obstacle(self) -> str | None:
        """Return why the options ask for the frames, or None."""
        options = self.options
        if not options.reduce or options.debug or self.setup.counts_guards:
            return "reductions are off"
        if self.engine is not TABLED:
            return f"the engine is {self.engine.name}"
        if options.checkpoint is not None:
            return "a checkpoint holds only one search"
        return None if options.max_depth is None else "the limit on the depth counts their steps"

    def search_frames(
        self, why: str, names: Sequence[str] = (), first: bool | None = None
    ) -> Result:
        """Search the frames for these properties, or for all, and note the reason."""
        options = self.options if first is None else replace(self.options, first=first)
        arguments = self.engine, options, self.progress, self.setup, PathRecorder()
        result = self.run_search(self.system.select(names), *arguments)
        line = f"the frames of acknowledged links were searched, since {why}"
        notes = (*result.stats.notes, coverage_line("links", line))
        return replace(result, stats=replace(result.stats, notes=notes))

    def settled(self, result: Result, names: Sequence[str]) -> Result:
        """Search the frames for the properties `names`, whose violations were not repeated."""
        first = True  # the frames are often too many to finish, but a violation comes early
        while names and not result.stats.interrupted:
            why = f"only more losses may violate {', '.join(names)}"
            found = self.search_frames(why, names, first).lenient
            decided = [name for name in names if found[name].trace]
            if found.failure is not None:
                return self.search_frames("a step raised an exception")
            if first and found.traces and not decided:  # it stopped at a property checked with them
                first = False
                continue
            if not decided:  # the budget of losses limits these verdicts, and so the whole result
                decided = [*names]
                warnings = tuple(dict.fromkeys((*result.warnings, *found.warnings)))
                result = replace(result, stats=found.stats, warnings=warnings)
            later = {name: replace(found[name], required=result[name].required) for name in decided}
            result = replace(result, properties={**result.properties, **later})
            names = [name for name in names if name not in decided]
        return result

    def on_frames(self, coarse: Result, model: Model) -> Result:
        """Return the result of the queues with its traces and its audit on `model`, the frames."""
        properties = dict(coarse.properties)
        for name, trace in coarse.traces.items():
            properties[name] = coarse[name].doubted("its violation was not repeated on frames")
            if (real := self.repeated(trace, model)) is not None:
                assert real.violation is not None
                steps = tuple(step.index for step in real.steps)
                verdict = Violated(Counterexample(0, steps, real.loop_start, real.violation))
                properties[name] = PropertyResult(verdict, real, required=coarse[name].required)
        shown = {name: self.repeated(trace, model) for name, trace in coarse.warning_traces.items()}
        stats = replace(
            coarse.stats,
            reductions=(QUEUES, *coarse.stats.reductions),
            notes=(*coarse.stats.notes, detail("links", ON_QUEUES)),
            unfired=(),  # they are steps of the other model
        )
        result = replace(
            coarse,
            system=self.system,
            model=model,
            properties=properties,
            stats=stats,
            warning_traces={name: trace for name, trace in shown.items() if trace is not None},
        )
        # The search's own audit has tested its tables. This one tests its claims, under losses.
        if coarse.audit is None or coarse.audit.disagreement or not has_claim(result):
            return result
        deeper = replace(result, stats=replace(stats, depth=2 * stats.depth))  # for the ACKs
        tables = MemoizedSearch(model, None, None, first=False)
        result = audited(deeper, self.frames, tables, self.options.audit)
        return replace(result, stats=replace(result.stats, depth=stats.depth))

    @never_forced()
    def repeated(self, trace: Trace, model: Model) -> Trace | None:
        """Return a trace of the queues as a trace of the frames, or None if it does not replay."""
        if trace.error is not None or (found := self.steps_on_frames(model, trace)) is None:
            return None
        steps, loop = found
        path: Execution | Counterexample = Execution(steps)
        if trace.violation is not None:
            path = Counterexample(0, steps, loop, trace.violation)
        with suppress(ReplayMismatch):
            return build_trace(self.system, model, path, trace.property, engine=self.engine.name)
        return None

    def announce(self, violations: Sequence[EarlyViolation | Unconfirmed]) -> None:
        """Pass on the early violations of the queues that can be repeated on frames."""
        for each in violations:
            assert isinstance(each, EarlyViolation)
            assert self.setup.on_violation is not None
            if (trace := self.frames.with_model(partial(self.repeated, each.trace))) is not None:
                self.setup.on_violation([replace(each, trace=trace)])
