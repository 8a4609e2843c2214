"""Hunt a model's own network: first with the sampler, and then with the hunt's scheduler.

They find different bugs. The sampler's runs are short and cheap, Hypothesis steers them, and for
programs they alternate with a systematic search of deviations. But they need not settle, so they
are no evidence for a pass: as with trials, no count of the hunt includes them, and each seed has
the run that it has in a sweep.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from roamcheck.checker.core.results.early import ViolationListener
from roamcheck.checker.core.results.result import PropertyResult, Result
from roamcheck.checker.core.unstated import ASSUMPTIONS
from roamcheck.checker.families.networks.findings import (
    GraphFinding,
    cause_of,
    check_options,
    moves_of,
)
from roamcheck.checker.hunts.one_model import sampler_origin
from roamcheck.checker.hunts.result import HuntStats
from roamcheck.checker.hunts.sampling.search import search_system
from roamcheck.checker.support.options import DEFAULT_RUN_LENGTH, MAX_RUNS, require_integer
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.untried import untried_values
from roamcheck.checker.verdicts.verdict import Reachable, Unconfirmed
from roamcheck.nodes.errors import ModelError, UsageError
from roamcheck.nodes.values.set_order import AgreeingOrders
from roamcheck.nodes.warning_codes import CodedWarning

from .search import GraphResult, GraphSearch
from .slow_path import failure_of
from .system import GraphSystem

# The sampler needs the compiled model, whose steps grow with the square of the nodes. And its runs
# are too short to get far in a larger network.
MAX_SAMPLED_NODES = 16


@dataclass(frozen=True, eq=False, kw_only=True, repr=False)
class SampledGraphFinding(GraphFinding):
    """A failure that the sampler has found. `seed` is that of all its runs."""

    def origin(self) -> str:
        return sampler_origin(self)

    def source(self) -> str:
        return "the sampler"


class OwnNetworkSearch(GraphSearch):
    """A hunt in which the sampler goes first, with half as many runs, or half of the time."""

    def __init__(
        self,
        system: GraphSystem,
        *,
        strategy: str,
        database: Path | None = None,
        on_violation: ViolationListener | None = None,
        workers: int = 1,
        **options: Any,
    ) -> None:
        """`strategy` is the user's: `system` has another if Hypothesis cannot plan its runs.

        `on_violation` learns of the sampler's failures before they are shrunk.
        """
        require_integer("workers", workers, 1)
        super().__init__(system, **options)  # workers would be idle while the sampler runs
        self.worker_count = workers
        self.on_violation = on_violation
        # Rounding down keeps `--seed N --seeds 1` the run of that seed alone.
        self.budget = MAX_RUNS if self.max_runs is None else self.max_runs // 2
        if database is None and system.hunt.nodes[0] > MAX_SAMPLED_NODES:
            self.budget = 0
        elif database is not None:
            self.budget = max(self.budget, 1)
        self.sampling = replace(
            self.options,
            strategy=strategy,
            examples=max(self.budget, 1),
            max_steps=system.hunt.max_steps or DEFAULT_RUN_LENGTH,
            seconds=self.options.seconds and self.options.seconds / 2,
            database=database,
            compare=0,
        )
        self.sampling.validate()
        self.sampled: Result | None = None
        self.notes: list[str] = []

    def run_to_limit(self, between_batches: Callable[[], None]) -> None:
        if self.budget:
            self.sample()
        if not self.is_over():
            self.share_remaining_seeds(self.worker_count, are_optional=False)
        super().run_to_limit(between_batches)

    def sample(self) -> None:
        """Run the sampler, and keep its findings. Raises KeyboardInterrupt after Ctrl-C."""
        hunt = self.system.hunt
        graph = hunt.sample(hunt.nodes[0])
        try:
            result = search_system(
                hunt.system(graph), self.sampling, self.progress, self.on_violation
            )
        except (ModelError, UsageError) as error:
            # The sampler's time advances in ticks, which not every timed model allows.
            if not self.has_timed_nodes or self.sampling.database is not None:
                raise
            self.notes.append(f"the sampler was left out: {error}")
            return
        self.sampled = result
        self.disagreements += result.disagreements
        for name, prop in result.properties.items():
            failure = failure_of(name, prop)
            if failure is None:
                continue
            moves = moves_of(prop.trace)
            finding = SampledGraphFinding(
                name=name,
                failures=(failure,),
                cause=cause_of(failure, moves),
                result=replace(result, properties={name: prop}),
                seed=self.options.seed,
                discovery=prop.discovery,
                found_size=len(graph),
                graph=graph,
                takes_graph=False,
                moves=len(moves),
                check_options=check_options(hunt, graph, name, len(moves)),
            )
            self.keep(finding)
        if result.stats.interrupted:
            raise KeyboardInterrupt

    @property
    def has_timed_nodes(self) -> bool:
        """Whether the nodes are timed, and are not programs."""
        return self.graph_hunter.is_timed and self.obstacle is None

    def is_over(self) -> bool:
        """Also stop if the sampler has refuted every property of programs.

        Further runs could only find other causes, and those of programs take too long for that.
        """
        if self.obstacle is not None and self.sampled is not None:
            verdicts = self.sampled.properties.values()
            if verdicts and all(each.failed for each in verdicts):
                return True
        return super().is_over()

    def result(self, interrupted: bool) -> GraphResult:
        result = super().result(interrupted)
        sampled = self.sampled
        if sampled is None:
            return replace(result, notes=(*result.notes, *self.notes))
        properties = dict(result.properties)
        for name, prop in sampled.properties.items():
            if result.finding(name) is None and self.adds_to(result, name, prop):
                properties[name] = prop
        taken = {name for name, prop in properties.items() if prop is sampled.properties.get(name)}
        reached = [name for name in result.unreached_goals if name in taken and sampled[name].ok]
        refuted = [each for each in result.findings if isinstance(each, SampledGraphFinding)]
        failing = len({each.discovery and each.discovery.example for each in refuted})
        stats = sampled.stats
        result = replace(
            result,
            properties=properties,
            samples={name: each for name, each in result.samples.items() if name not in taken},
            warnings=(*result.warnings, *self.new_warnings(sampled, result.warnings)),
            failing_runs={each.name: 1 for each in refuted} | dict(result.failing_runs),
            cut_short_runs=result.cut_short_runs or failing,
            shrunk_runs=result.shrunk_runs or failing,
            reached_goals=(*result.reached_goals, *reached),
            unreached_goals=tuple(n for n in result.unreached_goals if n not in reached),
            unreached=() if refuted else result.unreached,
            sampler_runs=stats.examples,
        )
        if self.runs or not (refuted or interrupted):
            note = f"before these runs, the sampler made {plural(stats.examples, 'run')}"
            return replace(result, notes=(*result.notes, note))
        # The hunt has ended with the sampler, whose runs are all that there is to report.
        counts = HuntStats(
            transitions=stats.transitions,
            depth=stats.depth,
            complete=False,
            interrupted=interrupted,
            seconds=self.elapsed,
            examples=stats.examples,
            sampling=self.sampling,
        )
        return replace(result, stats=counts, engine=sampled.engine, judged_runs={})

    def adds_to(self, result: GraphResult, name: str, prop: PropertyResult) -> bool:
        """Return whether the sampler knows more of a property that the hunt has not refuted."""
        if isinstance(prop.verdict, Reachable):
            return name not in result.reached_goals
        return isinstance(prop.verdict, Unconfirmed) or (not self.runs and bool(result.findings))

    def new_warnings(self, sampled: Result, known: Sequence[CodedWarning]) -> list[CodedWarning]:
        """Return the sampler's warnings, apart from those that the hunt has given or settled.

        The hunt tries the faults that the sampler only warns of, and needs no ticks.
        """
        if self.has_timed_nodes and sampled.exit_code is not ExitCode.VIOLATED:
            return []
        signs = [sign for each in ASSUMPTIONS for sign in each.signs(sampled.warnings)]
        labels = {each.label for each in (*known, *signs, *untried_values(sampled.warnings))}
        new = (each for each in sampled.warnings if each.label not in labels)
        return [each for each in new if not isinstance(each, AgreeingOrders)]
