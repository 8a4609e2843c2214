"""`ScenarioSystem`: a TOML scenario under one of the published protocols."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from types import ModuleType
from typing import Any, Self

from roamcheck.checker.system import System, T, json_digest
from roamcheck.checker.traces.trace import Trace
from roamcheck.checker.verdicts.failures import NO_EXCEPTION, format_error
from roamcheck.checker.verdicts.verdict import Exploration, NotApplicable, Verdict
from roamcheck.model.compiler.layout import NodeLayout
from roamcheck.model.formats import SCENARIO_MANIFEST
from roamcheck.model.interface import Measure, Model, StepKind
from roamcheck.model.pubsub.build import build
from roamcheck.model.pubsub.initial import initial_state
from roamcheck.model.pubsub.measures import measures
from roamcheck.model.pubsub.world import World, effective_assumptions
from roamcheck.model.runtime.log import NodeConfig, log_codec
from roamcheck.model.scenario import as_data, to_toml
from roamcheck.model.scenario import warnings as scenario_warnings
from roamcheck.nodes.errors import UsageError
from roamcheck.spec.properties import PROPERTIES
from roamcheck.spec.protocols import KNOWN_PROTOCOLS, OVERLAY

from . import trace_format
from .config import ScenarioConfig, select_properties
from .coverage.guards import GuardCoverage, uncovered_guards
from .presenter.labels import assumptions_text, readings_label, readings_text
from .presenter.trace import PubSubPresenter

ALTERNATIVES = (
    ("in_flight", "doubtful"),
    ("in_flight", "lost"),
    ("notice", "together"),
    ("bounce", "atomic"),
)
ALTERNATIVE_LOSSES = 10


@dataclass(frozen=True, repr=False)
class ScenarioSystem(System):
    config: ScenarioConfig
    mutant: str | None = None
    algorithms: Mapping[str, ModuleType] | None = None  # instrumented copies
    coverage: GuardCoverage | None = None

    @property
    def name(self) -> str:
        return self.config.scenario.name

    @property
    def world(self) -> str:
        """The name of the preset of network assumptions."""
        return self.config.assume.world or "real"

    def settings(self) -> dict[str, Any]:
        return {
            "scenario": self.name,
            "protocol": self.config.protocol,
            "readings": self.config.reading_values(),
            "world": self.world,
            "assumptions": trace_format.assumptions_data(self.config.assume),
            **({} if self.mutant is None else {"mutant": self.mutant}),
        }

    def sources(self) -> Mapping[str, str]:
        return {"scenario": json_digest(as_data(self.config.scenario))}

    def heading(self) -> list[str]:
        config = self.config
        return [
            f"{self.name}  {config.scenario.title}".rstrip(),
            f"protocol {config.protocol} ({KNOWN_PROTOCOLS[config.protocol].source}), readings"
            f" {readings_text(config)}, {assumptions_text(config)}",
            *([] if self.mutant is None else [f"with the mutant {self.mutant}"]),
        ]

    # ---- checking --------------------------------------------------------------------------------

    def select(self, properties: Sequence[str]) -> Self:
        if not properties:
            return self
        config, names = self.config, tuple(name for name in properties if name != NO_EXCEPTION)
        if names:
            names = select_properties(config.scenario, config.protocol, config.readings, names)
        return replace(self, config=replace(config, properties=names), selected=tuple(properties))

    def new_world(self) -> World:
        """Build the scenario's nodes and state layout, with the mutant applied if there is one."""
        if self.mutant is None:
            return self.config.world(self.algorithms)
        from .coverage.mutants import apply  # parses the mutant registry

        return self.config.world(apply(self.mutant))

    @cached_property
    def compiled(self) -> tuple[Model, World]:
        if (why := self.why_not_applicable()) is not None:
            raise UsageError(f"{self.name}: {why}")
        world = self.new_world()
        return build(world, self.config.properties), world

    def with_layout(self, use: Callable[[Model, NodeLayout], T]) -> T:
        return use(*self.compiled)

    def why_not_applicable(self) -> str | None:
        return self.config.why_not_applicable()

    def all_verdicts(self, verdicts: Mapping[str, Verdict]) -> dict[str, Verdict]:
        config = self.config
        reasons = {
            name: self.why_not_applicable() or config.not_applicable(name)
            for name in config.properties
        }
        return {
            name: NotApplicable(why) if why else verdicts[name] for name, why in reasons.items()
        }

    def is_required(self, name: str) -> bool:
        return name not in PROPERTIES or PROPERTIES[name].required

    def warnings(self, model: Model | None, exploration: Exploration | None) -> Iterator[str]:
        yield from scenario_warnings(self.config.effective_scenario())
        if model is None or exploration is None or not exploration.complete:
            return
        for step in (model.steps[index] for index in exploration.unfired):
            move = dict(step.arguments).get("move")
            if step.kind is StepKind.ENVIRONMENT and move is not None:
                yield f"move {move} ({step.action}) never fires: its guard is always false"
        if exploration.counts.waiting_cycles:
            yield (
                "the protocol can run forever while the remaining moves wait for quiescence;"
                " eventual-quiescence does not cover that execution"
            )

    def measures(self) -> tuple[Measure, ...]:
        return measures(self.compiled[1])

    def with_coverage(self) -> Self:
        if self.mutant is not None:
            return self
        coverage = GuardCoverage()
        return replace(self, coverage=coverage, algorithms=coverage.algorithms)

    def without_coverage(self) -> Self:
        algorithms = self.algorithms if self.coverage is None else None
        return replace(self, coverage=None, algorithms=algorithms)

    def guard_coverage(self) -> dict[str, list[str]] | None:
        if self.coverage is None:
            return None
        guards = uncovered_guards(self.coverage, KNOWN_PROTOCOLS[self.config.protocol])
        return dict(
            zip(("never_true", "never_false", "never_asked"), map(list, guards), strict=True)
        )

    # ---- traces ----------------------------------------------------------------------------------

    @property
    def presenter(self) -> PubSubPresenter:
        return PubSubPresenter(self.config)

    @property
    def trace_stem(self) -> str | None:
        return None if self.mutant else self.database_name.removesuffix(".printed")

    @property
    def database_name(self) -> str:
        return f"{self.name}.{self.config.protocol}.{readings_label(self.config)}"

    def with_all_properties(self) -> Self:
        config = self.config
        names = select_properties(config.scenario, config.protocol, config.readings, ())
        return replace(self, config=replace(config, properties=names), selected=())

    def encode(self, trace: Trace) -> str:
        if self.mutant is not None:
            raise UsageError("a mutant's trace cannot be saved: replay uses the printed algorithms")
        return trace_format.dumps(trace_format.record(self.config, trace))

    # ---- running over sockets, and validating logs -----------------------------------------------

    def assuming(self, **assumptions: Any) -> Self:
        """Return a copy with the given network assumptions replaced."""
        assume = replace(self.config.assume, **assumptions)
        assume = effective_assumptions(assume, KNOWN_PROTOCOLS[self.config.protocol])
        return replace(self, config=replace(self.config, assume=assume))

    def on_sockets(self) -> Self:
        if (why := self.why_not_applicable()) is not None:
            raise UsageError(f"{self.name}: {why}")
        if self.config.protocol == OVERLAY:
            raise UsageError(
                f"{self.name}: a bare overlay cannot run over sockets; add --protocol mft-pubsub"
            )
        return self.assuming(world="real", notice="apart", bounce="later", client_links="queued")

    def node_configs(self, mutant: str | None = None) -> dict[str, NodeConfig]:
        plain = self.node_config()
        name, _, only = (mutant or "").partition("@")
        if only and only not in plain.layout.nodes:
            raise UsageError(f"--mutant {mutant}: the scenario has no node {only}")
        mutated = replace(self, mutant=name).node_config() if name else plain
        return {node: mutated if only in ("", node) else plain for node in plain.layout.nodes}

    def node_config(self) -> NodeConfig:
        """Return the configuration for running the nodes as processes, without auxiliary state."""
        world = self.new_world()
        world.family = replace(world.family, notes=False)  # notes exist only in the checker
        state = zip(world.names, initial_state(world), strict=True)
        initial = {name: world.wrap_node(name, value) for name, value in state}
        return NodeConfig(world, [initial], log_codec(world), format_error=format_error)

    @property
    def tolerates_loss(self) -> bool:
        return self.config.readings.acknowledged_links == "on"

    @property
    def subscribers(self) -> tuple[str, ...]:
        return tuple(subscriber.name for subscriber in self.config.scenario.subscribers)

    def allowing_losses(self, count: int) -> Self:
        if not count:
            return self
        scenario = self.config.scenario
        free = replace(scenario.free, losses=max(count, scenario.free.losses))
        config = replace(self.config, scenario=replace(scenario, free=free))
        return replace(self, config=config).assuming(radio="silent")

    def log_manifest(self) -> tuple[str, str]:
        scenario = replace(
            self.config.effective_scenario(), protocol=self.config.protocol, expect=()
        )
        return SCENARIO_MANIFEST, to_toml(scenario)

    def alternatives(self) -> Iterator[tuple[str, Self]]:
        variants = {
            f"{name.replace('_', '-')} = {value}": self.assuming(**{name: value})
            for name, value in ALTERNATIVES
        }
        variants["radio = silent"] = self.allowing_losses(ALTERNATIVE_LOSSES)
        for difference, variant in variants.items():
            if variant.config.assume != self.config.assume:
                yield difference, variant
