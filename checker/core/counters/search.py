"""Search a model with unbounded counters, keeping more detail until the verdicts are certain.

The resolution of the symbolic model is raised in two cases:

* An operation in the user's code needs more detail. The current search is then discarded.
* A counterexample of the symbolic model cannot be repeated with ints. The other verdicts remain
  valid.

If no resolution would do, a limited search with ints can still find a violation.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from roamcheck.checker.core import dispatch
from roamcheck.checker.core.dispatch import Engine, Observer, ReferenceEngine
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.engines.context import SearchContext
from roamcheck.checker.engines.handover import can_validate_steps, explore_compiled
from roamcheck.checker.engines.normal_reference import NormalReferenceSearch
from roamcheck.checker.engines.symmetry.applicability import SymmetryUnavailable
from roamcheck.checker.support.facts import Fact
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.support.time_limit import never_forced
from roamcheck.checker.verdicts.failures import NO_EXCEPTION, summarize
from roamcheck.checker.verdicts.recorder import PathRecorder
from roamcheck.checker.verdicts.verdict import (
    COUNTERS,
    Counterexample,
    Exploration,
    Holds,
    Progress,
    Reachable,
    Unknown,
    Unreachable,
    Verdict,
    Violated,
    is_outcome_decided,
)
from roamcheck.model.interface import Model
from roamcheck.nodes.counters.ledger import Ledger, counting
from roamcheck.nodes.errors import EngineSetupError, RebuildModel, UsageError

from .memoized import NormalMemoizedSearch
from .real_paths import real_failure, real_path
from .symbolic_model import Inexact, SymbolicModel

# The state limit for the search with ints, unless the user has set one. It is low because nearly
# every new state runs a handler.
STATES_WITH_INTS = 10_000
UNCONFIRMED = Unknown("it has a path if counters are renumbered, which ints did not confirm")


class CounterSearch:
    """Searches one check's model with renumbered counters, in place of `dispatch.explore`."""

    def __init__(
        self, builder: NetworkBuilder, engine: Engine, options: EngineOptions, has_own_limit: bool
    ) -> None:
        self.builder = builder
        self.engine = engine
        self.options = options
        self.has_own_limit = has_own_limit  # whether the user has limited the states
        self.symbolic = SymbolicModel(builder, Ledger())
        self.refusal: str | None = None
        self.given_up: set[str] = set()  # the properties that no resolution has decided
        self.followed: dict[tuple[str, Counterexample], Counterexample | None] = {}

    def explore(
        self, model: Model, progress: Observer | None, context: SearchContext
    ) -> Exploration:
        """Search the symbolic model, and return verdicts whose paths are valid in `model`.

        The counts of states are the symbolic model's.
        """
        if not self.engine.is_local or self.options.checkpoint is not None:
            option = "--checkpoint" if self.engine.is_local else f"--engine {self.engine.name}"
            raise UsageError(f"{option} cannot renumber counters; leave it out, or set at_most")
        if self.builder.uses_symmetry:
            raise SymmetryUnavailable("it is not combined with the renumbering of counters")
        self.followed.clear()
        decided: dict[str, Verdict] = {}
        while self.refusal is None:
            if (found := self.search_symbolic(model, progress, context.recorder)) is None:
                continue
            real = self.with_real_paths(found, model, context.recorder)
            real = replace(real, verdicts={**real.verdicts, **decided})
            is_failure_unreal = found.failed is not None and real.failed is None
            unconfirmed = {name for name, v in real.verdicts.items() if v is UNCONFIRMED}
            is_doubtful = is_failure_unreal or bool(unconfirmed)
            is_over = self.options.first and is_outcome_decided(model, real.paths)
            is_over = is_over or real.interrupted or real.failed is not None
            if is_doubtful and not is_over and (ledger := self.symbolic.ledger.sharpened()):
                final = Holds | Unreachable | Violated | Reachable
                decided = {name: v for name, v in real.verdicts.items() if isinstance(v, final)}
                self.symbolic = SymbolicModel(self.builder, ledger)
            elif found.failed is not None and is_failure_unreal:
                self.refuse(found.failed.cause)
            elif (
                self.options.first
                and not (is_over or real.complete)
                and unconfirmed - self.given_up
            ):
                # Unconfirmed properties must not stop the search for the other properties.
                self.given_up |= unconfirmed
            else:
                self.builder.reviewer = self.symbolic
                model.exceeded_bounds.update(self.symbolic.model.exceeded_bounds)
                return replace(
                    real, reductions=(COUNTERS,), notes=(*real.notes, *self.notes(real.complete))
                )
        return self.explore_ints(model, progress, context, self.refusal)

    def search_symbolic(
        self, model: Model, progress: Observer | None, recorder: PathRecorder
    ) -> Exploration | None:
        """Search the symbolic model once. Return None if it had to be refined or given up."""
        symbolic = self.symbolic
        ledger = symbolic.ledger
        own = PathRecorder()
        own.listener = partial(self.pass_on, own, model, recorder)

        is_reporting = False  # true inside a callback, whose exceptions are not the model's

        def observe(report: Progress) -> None:
            nonlocal is_reporting
            is_reporting = True
            with counting(None):  # both callbacks may run the model with ints
                recorder.publish()
                if progress is not None:
                    progress(report)
            is_reporting = False

        try:
            symbolic.follow(model)
            with counting(ledger):
                found = self.run_engine(observe, own)
                if found.failed is not None and not model.semantics.is_failure(found.failed.cause):
                    raise found.failed.cause
                symbolic.builder.verify()  # it may run handlers
            if found.interrupted and not ledger.is_exact:
                raise KeyboardInterrupt
            symbolic.require_exact()
        except RebuildModel, MemoryError, UsageError, EngineSetupError:
            raise
        except Exception as error:  # a real bug in the model will raise again with ints
            if is_reporting:
                raise
            if ledger.refused:
                self.refusal = next(iter(ledger.refused))
            elif ledger.is_exact:
                self.refuse(error)
            else:
                self.symbolic = SymbolicModel(self.builder, ledger.refined())
            return None
        # A search that ends early leaves some paths only in the recorder.
        kept = {
            f.name: (Reachable if f.is_witness else Violated)(f.path)
            for f in own.found
            if f.name not in found.paths
        }
        not_shortest = found.not_shortest.union(kept)
        return replace(found, verdicts={**found.verdicts, **kept}, not_shortest=not_shortest)

    def refuse(self, error: BaseException) -> None:
        place = getattr(error, "place", None) or "the model"
        self.refusal = f"with a renumbered counter, {place} raises {summarize(error)}"

    def run_engine(self, progress: Observer | None, recorder: PathRecorder) -> Exploration:
        symbolic = self.symbolic
        properties = [
            replace(p, required=False) if p.name in self.given_up else p
            for p in symbolic.model.properties
        ]
        model = replace(symbolic.model, properties=tuple(properties))
        first = dispatch.stops_at_first(self.builder, model, self.options)
        options = replace(self.options, first=first, reduce=False)
        context = symbolic.builder.context._replace(recorder=recorder, form=symbolic.form)
        limits = options.max_states, options.max_depth, first
        if isinstance(self.engine, ReferenceEngine):
            return NormalReferenceSearch(model, *limits, context).explore(progress)
        search = None
        if options.max_memory is None and not (options.debug and can_validate_steps()):
            search = NormalMemoizedSearch(model, *limits, context)
            found = search.explore(progress)
            if not search.hands_over:
                return found
        return explore_compiled(
            model,
            options,
            search=search,
            hand_back_after=None,
            context=context,
            observe=progress,
        )

    def pass_on(
        self, own: PathRecorder, model: Model, recorder: PathRecorder, is_urgent: bool
    ) -> None:
        """Copy the symbolic paths from `own` to `recorder`, if they can be repeated with ints."""
        ledger = self.symbolic.ledger
        self.symbolic.require_exact()
        with counting(None):
            for recorded in own.found:
                real = self.confirmed(recorded.name, recorded.path, model, recorder)
                # The symbolic model has reached a state by a path that is impossible with ints. Its
                # search may never end from there, so raise the resolution at once.
                if real is None and recorded.is_shortest and (sharper := ledger.sharpened()):
                    ledger.needs = sharper.has
                    raise Inexact

    def confirmed(
        self, name: str, path: Counterexample, model: Model, recorder: PathRecorder
    ) -> Counterexample | None:
        """Repeat a path of the symbolic model with ints, and return the real path or None.

        A real path also goes into `recorder`, so that it survives an aborted check.
        """
        if (name, path) not in self.followed:
            prop = next(prop for prop in model.properties if prop.name == name)
            real = self.followed[name, path] = real_path(model, prop, path)
            if real is not None:
                recorder.record(model, {name: real}, are_provisional=True)
        return self.followed[name, path]

    @never_forced()
    def with_real_paths(
        self, found: Exploration, model: Model, recorder: PathRecorder
    ) -> Exploration:
        verdicts = dict(found.verdicts)
        not_shortest = set(found.not_shortest)
        for name, path in found.paths.items():
            if (real := self.confirmed(name, path, model, recorder)) is None:
                verdicts[name] = UNCONFIRMED
                continue
            verdicts[name] = (Reachable if isinstance(verdicts[name], Reachable) else Violated)(
                real
            )
            if real.length > path.length:
                not_shortest.add(name)
        failed = None if found.failed is None else real_failure(model, found.failed)
        return replace(
            found, verdicts=verdicts, failed=failed, not_shortest=frozenset(not_shortest)
        )

    def explore_ints(
        self, model: Model, progress: Observer | None, context: SearchContext, refusal: str
    ) -> Exploration:
        self.builder.reviewer = None
        options = self.options
        if not self.has_own_limit:
            most = min(STATES_WITH_INTS, options.max_states or STATES_WITH_INTS)
            options = replace(options, max_states=most)
        found = dispatch.explore(self.builder, model, self.engine, options, progress, context)
        if found.complete or found.failed is not None:
            return found
        names = [name for name in found.verdicts or [NO_EXCEPTION] if name not in found.paths]
        verdicts = {**found.verdicts, **dict.fromkeys(names, Unknown(refusal))}
        note = f"counters were searched as ints, which may never end: {refusal}"
        return replace(found, verdicts=verdicts, notes=(*found.notes, note))

    def notes(self, is_complete: bool) -> list[str]:
        gap, modulus, floor, _ = self.symbolic.ledger.has
        kept = ["their order"]
        if gap > 1:
            kept.append(f"gaps below {gap}")
        if modulus > 1:
            kept.append(f"residues modulo {modulus}")
        if floor is not None:
            kept.append(f"values up to {floor}")
        relevant = " and ".join(kept)
        if is_complete:
            verb = "matters" if len(kept) == 1 else "matter"
            notes = [f"counters of any size are covered, since only {relevant} {verb}"]
        else:
            notes = [f"counters were renumbered, keeping only {relevant}"]
        if floor and not is_complete and (places := self.symbolic.ledger.earlier_rises):
            notes.append(f"{places[-1]} needs those values, which multiplies the states")
        if not self.options.reduce:
            notes.append("--no-reduction still renumbers them; at_most makes them plain ints")
        if self.symbolic.shares_fairness:
            notes.append(
                Fact("assumes", "for fairness, messages that differ only in counters are one")
            )
        return notes
