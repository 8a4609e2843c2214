"""`NetworkSystem`: a user-defined `Network`, compiled to a transition system on demand."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, ClassVar, Self

from roamcheck.checker.engines.symmetry.applicability import ONLY_CHECK, SymmetryUnavailable
from roamcheck.checker.logs.alternatives import alternative_keywords
from roamcheck.checker.system import System, T, json_digest
from roamcheck.checker.traces import network_format
from roamcheck.checker.traces.presenter import NodePresenter
from roamcheck.checker.traces.trace import Trace
from roamcheck.checker.verdicts.failures import NO_EXCEPTION, format_error
from roamcheck.checker.verdicts.verdict import Exploration
from roamcheck.model import formats
from roamcheck.model.compiler.execution import DiallingDetected
from roamcheck.model.compiler.faults.registry import fault_model
from roamcheck.model.compiler.faults.time import model_tick
from roamcheck.model.compiler.layout import NodeLayout
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.compiler.properties import lambda_location
from roamcheck.model.compiler.steps import BranchLimitExceeded
from roamcheck.model.compiler.validation import validate_keywords
from roamcheck.model.interface import Model
from roamcheck.model.network import ALL, Network
from roamcheck.nodes.errors import HandlerError, ModelError, RoamcheckError, UsageError
from roamcheck.nodes.values.snapshot import Snapshot

from .network_model import compile_model
from .network_warnings import network_warnings
from .projects import Project
from .watchdog import watch_user_code

if TYPE_CHECKING:
    from roamcheck.model.classes.lowering import Lowering
    from roamcheck.model.runtime.log import NodeConfig

LOG_MANIFEST = "network.json"
UNNAMED = "network"
RELINKS = "nodes that open or close links"  # a branch limit: 1 once such a node has been seen
ASSUMPTIONS = ("order", "losses", "duplicates", "early")
# These are listed only where they differ from their defaults, so that stored digests stay valid.
FAULT_OPTIONS = ("transport", "crashes", "partitions", "disconnects", "capacity", "latency")


@dataclass(frozen=True, repr=False)
class NetworkSystem(System):
    network: Network
    factory_name: str = UNNAMED
    params: Mapping[str, str] = field(default_factory=dict)  # as `--set` takes them
    project: Project | None = None  # None: the network was passed as an object
    overrides_losses: bool = False
    import_context: Project | None = None  # for the lazy imports of an object on a Spark executor
    merges_dicts: bool = False  # see `objects/merging.py`
    excluded_failures: tuple[str, ...] = ()  # steps that raise at these places are pruned
    symmetry_obstacle: str | None = ONLY_CHECK  # why the command does not use `symmetric`
    # What the searches so far have learned; every `replace` starts afresh.
    branch_limits: dict[str, int] = field(default_factory=dict, init=False, compare=False)
    compilers: list[NetworkCompiler] = field(default_factory=list, init=False, compare=False)
    lowerings: list[Lowering] = field(default_factory=list, init=False, compare=False)
    symmetry_obstacles: list[str] = field(default_factory=list, init=False, compare=False)

    default_max_states: ClassVar[int] = 5_000_000  # a network's state space may be infinite

    @property
    def name(self) -> str:
        return self.factory_name

    @property
    def world(self) -> str:
        return self.network.world

    @property
    def lowering(self) -> Lowering | None:
        return self.lowerings[0] if self.lowerings else None

    def assumptions(self) -> dict[str, Any]:
        return {name: json_value(getattr(self.network, name)) for name in ASSUMPTIONS}

    def fault_options(self) -> dict[str, Any]:
        values = {name: getattr(self.network, name) for name in FAULT_OPTIONS}
        return {name: json_value(v) for name, v in values.items() if v != getattr(Network, name)}

    def fault_model(self) -> list[str]:
        validate_keywords(self.network)
        return [listed(self.assumptions()), *fault_model(self.network, self.branch_limits)]

    def fault_model_lines(self) -> list[str]:
        channels, *faults = self.fault_model()
        return [f"world {self.world}; {channels}", f"fault model: {'; '.join(faults)}"]

    def unchecked_assumptions(self) -> dict[str, list[str]]:
        """Return the names in `stubs`, `ignore` and `harmless`, which are taken on trust."""
        kinds = {blueprint.kind for blueprint in self.network.blueprints()}
        declared: dict[str, list[Any]] = {
            "stubs": [kind.stubs for kind in kinds],
            "ignore": [kind.ignore for kind in kinds],
            "harmless": [self.network.harmless],
        }
        names = {
            key: {str(name) for group in groups if isinstance(group, Iterable) for name in group}
            for key, groups in declared.items()
        }
        return {key: sorted(values) for key, values in names.items() if values}

    def settings(self) -> dict[str, Any]:
        return {
            "network": self.name,
            "set": dict(self.params),
            "world": self.world,
            "assumptions": self.assumptions() | self.fault_options() | self.unchecked_assumptions(),
        }

    def sources(self) -> Mapping[str, str] | None:
        return None if self.project is None else self.project.sources

    def source_files(self) -> list[str]:
        if self.project is None:
            return []
        files = [*self.project.find_sources().values(), *self.project.imported_files().values()]
        return sorted({*map(str, files)})

    def heading(self) -> list[str]:
        call = f"{self.name}({listed(self.params)})" if self.params else self.name
        unchecked = [
            f"unchecked assumption, {key}: {', '.join(names)}"
            for key, names in self.unchecked_assumptions().items()
        ]
        return [call, *self.fault_model_lines(), *unchecked]

    # ---- checking --------------------------------------------------------------------------------

    def select(self, properties: Sequence[str]) -> Self:
        return replace(self, selected=tuple(properties)) if properties else self

    @contextmanager
    def imports(self) -> Iterator[None]:
        project = self.project or self.import_context
        with nullcontext() if project is None else project.imports(), watch_user_code():
            yield

    def branching(self, at_least: Mapping[str, int] | None = None) -> dict[str, int]:
        for key, limit in (at_least or {}).items():
            self.branch_limits[key] = max(limit, self.branch_limits.get(key, 1))
        return dict(self.branch_limits)

    def with_layout(self, use: Callable[[Model, NodeLayout], T]) -> T:
        reactions: dict[Any, Any] = {}  # a rebuilt model need not call the handlers again
        with self.imports():
            for lowering in self.lowerings:
                lowering.nodes.guards.rebase()
            while True:
                try:
                    compiler = self.new_compiler(reactions)
                    model = compile_model(compiler, self.name, self.excluded_failures)
                    result = self.with_enough_steps(use, self.restricted(model), compiler)
                    for lowering in self.lowerings:
                        lowering.verify()
                    return result
                except BranchLimitExceeded as exceeded:
                    self.raise_limit(*exceeded.args)
                except SymmetryUnavailable as unavailable:
                    self.symmetry_obstacles.append(str(unavailable))
                except DiallingDetected:
                    self.branching({RELINKS: 1})
                except (RoamcheckError, MemoryError):
                    raise
                except (Exception, SystemExit) as error:  # in a property or a move
                    raise ModelError(format_error(error)) from error

    def with_enough_steps(
        self, use: Callable[[Model, NodeLayout], T], model: Model, compiler: NetworkCompiler
    ) -> T:
        """Call `use` again with more steps until they suffice. Engines keep their memo tables."""
        learned: dict[Any, Any] = {}
        model = replace(model, hints=replace(model.hints, learned=learned))
        try:
            while True:
                try:
                    return use(model, compiler)
                except BranchLimitExceeded as exceeded:
                    needed, key = exceeded.args
                    has_other_changes = self.branch_limits != compiler.branch_limits
                    if has_other_changes or not compiler.only_adds_steps(key):
                        raise
                self.raise_limit(needed, key)
                model = compiler.with_more_steps(model, self.branching())
        finally:  # the model may live on in a result
            learned.clear()
            compiler.effect_cache.clear()

    def raise_limit(self, needed: int, key: str) -> None:
        self.branching({key: max(needed, 2 * self.branch_limits.get(key, 1))})

    def new_compiler(self, reactions: dict[Any, Any]) -> NetworkCompiler:
        """Return a compiler for the current branch limits. It reuses earlier handler calls."""
        limits, has_dialling = self.branching(), RELINKS in self.branch_limits
        if self.network.blueprints():
            from roamcheck.model.classes.lowering import (  # not loaded for frozen nodes
                ClassNodes,
                Lowering,
            )

            known = [lowering.nodes for lowering in self.lowerings]
            nodes = known[0] if known else ClassNodes(self.network, self.merges_dicts)
            lowering = Lowering(nodes, limits, self.excluded_failures)
            self.lowerings[:] = [lowering]
            compiler = self.make_compiler(lowering.network, limits, has_dialling, lowering.views)
        else:
            compiler = self.make_compiler(self.network, limits, has_dialling)
            compiler.reactions = reactions
        self.compilers[:] = [compiler]
        return compiler

    def make_compiler(self, *arguments: Any) -> NetworkCompiler:
        if not self.uses_symmetry:
            return NetworkCompiler(*arguments)
        from roamcheck.checker.engines.symmetry.reduction import symmetric_compiler

        return symmetric_compiler(self.lowering, self.selected, *arguments)

    @property
    def uses_symmetry(self) -> bool:
        return bool(self.network.symmetric) and not self.symmetry_notes()

    def symmetry_notes(self) -> list[str]:
        obstacle = next(iter(self.symmetry_obstacles), self.symmetry_obstacle)
        is_unused = self.network.symmetric and obstacle
        return [f"symmetry reduction was not applied: {obstacle}"] if is_unused else []

    def with_symmetry(self, obstacle: str | None) -> Self:
        if not self.network.symmetric:
            return self
        system = replace(self, symmetry_obstacle=obstacle)
        system.branching(self.branch_limits)
        return system

    def symmetric_model(self, model: Model) -> Model | None:
        if not self.uses_symmetry:
            return None
        from roamcheck.checker.engines.symmetry.reduction import symmetric_model

        return symmetric_model(model, self.compilers[0])

    def for_exhaustive_search(self, is_local: bool = True) -> Self:
        if not self.network.blueprints():
            return self
        return replace(self, merges_dicts=is_local, excluded_failures=())

    def excluding_failure(self, error: BaseException) -> Self | None:
        place = getattr(error, "place", None) if isinstance(error, HandlerError) else None
        if place is None or place in self.excluded_failures:
            return None
        system = replace(self, excluded_failures=(*self.excluded_failures, place))
        system.branching(self.branch_limits)
        system.lowerings[:] = self.lowerings
        return system

    def restricted(self, model: Model) -> Model:
        """Return the model with the selected properties only."""
        known = [prop.name for prop in model.properties]
        for name in self.selected:
            if name not in (*known, NO_EXCEPTION):
                choices = ", ".join(known or [NO_EXCEPTION])
                raise UsageError(f"unknown property {name!r}; choose from {choices}")
        selected = self.selected or known
        return replace(model, properties=tuple(p for p in model.properties if p.name in selected))

    def label(self, name: str) -> str:
        location = lambda_location(self.network, name)
        return f"{name} at {location}" if location else super().label(name)

    def warnings(self, model: Model | None, exploration: Exploration | None) -> Iterator[str]:
        yield from self.symmetry_notes()
        compiler = next(iter(self.compilers), None)
        yield from network_warnings(model, exploration, compiler, self.lowering)

    # ---- traces ----------------------------------------------------------------------------------

    @property
    def presenter(self) -> NodePresenter:
        return NodePresenter(self.network.describe, self.imports)

    @property
    def database_name(self) -> str:
        # Hypothesis deletes examples that pass, so other models and settings must not see them.
        module = None if self.project is None else self.project.module_name
        return f"{self.name}.{json_digest([module, self.settings(), self.selected])[:8]}"

    @property
    def required_target(self) -> str:
        return self.file or "FILE.py"

    def encode(self, trace: Trace) -> str:
        inputs: dict[str, Any] = {
            "network": self.name,
            "set": dict(self.params),
            "world": self.world,
            "losses": json_value(self.network.losses) if self.overrides_losses else None,
            "origin": None if self.project is None else json_digest(self.project.origin)[:16],
            "explicit_duplicates": not any(
                step.needs_effect and step.action == "deliver" for step in trace.model.steps
            ),
            "model_digest": self.digest(),
        }
        if self.network.blueprints():
            inputs["hash_seed"] = os.environ.get("PYTHONHASHSEED", "random")
        if (tick := model_tick(trace.model)) is not None:
            inputs["tick_microseconds"] = tick
        if self.excluded_failures:
            inputs["excluded_failures"] = self.excluded_failures
        if self.merges_dicts:
            inputs["keeps_dict_order"] = sorted(kept_orders(trace))
        return network_format.dumps(trace, inputs)

    def keeping_dict_order(self, classes: Iterable[str] | None) -> Self:
        """Return a copy that merges the states of all other class nodes; None: of no node."""
        if not self.network.blueprints():
            return self
        from roamcheck.model.classes.merging import KEEPS_ORDER

        system = self.for_exhaustive_search(classes is not None)
        system.branching(self.branching() | {KEEPS_ORDER + name: 1 for name in classes or ()})
        return system

    # ---- running over sockets, and validating logs -----------------------------------------------

    def assuming(self, **assumptions: Any) -> Self:
        """Return the system with these `Network` keywords replaced."""
        return replace(
            self,
            network=replace(self.network, **assumptions),
            overrides_losses=self.overrides_losses or "losses" in assumptions,
        )

    def without_capacity(self) -> Self:
        if self.network.capacity == ALL:
            return self
        validate_keywords(self.network)
        return self.assuming(capacity=ALL)

    def on_sockets(self) -> Self:
        return self.without_capacity().assuming(world="real")

    def node_configs(self, mutant: str | None = None) -> dict[str, NodeConfig]:
        from roamcheck.model.runtime.live import SocketLayout
        from roamcheck.model.runtime.log import NodeConfig, log_codec

        if mutant is not None:
            raise UsageError("--mutant applies only to TOML scenarios; edit your model instead")
        if [*self.network.at_once]:
            raise UsageError("at_once links cannot run over sockets; remove them, or use `check`")

        def configure(layout: NodeLayout) -> dict[str, NodeConfig]:
            assert isinstance(layout, NetworkCompiler)
            states = [
                dict(zip(layout.names, state, strict=True)) for state in layout.initial_states()
            ]
            config = NodeConfig(layout, states, log_codec(layout), format_error=format_error)
            return {node: config for node in layout.nodes if node not in layout.monitors}

        if not self.network.blueprints():
            return self.with_relinks().with_layout(
                lambda *_: configure(SocketLayout(self.network, has_dialling=True))
            )
        from roamcheck.model.classes.running import live_layout

        with self.imports():
            try:
                return configure(live_layout(self.network))
            except HandlerError as error:  # in the `start` of a frozen node
                raise ModelError(format_error(error)) from error

    def with_relinks(self) -> Self:
        """Return a copy that is compiled for nodes that open or close links."""
        copy = replace(self)
        copy.branching({RELINKS: 1})
        return copy

    @property
    def tolerates_loss(self) -> bool:
        return bool(self.network.losses)

    def allowing_losses(self, count: int) -> Self:
        return self.assuming(losses=count) if count > self.network.losses else self

    def log_manifest(self) -> tuple[str, str]:
        losses = {"losses": self.network.losses} if self.network.losses < ALL else {}
        data = {"format": formats.NETWORK, "network": self.name, "set": dict(self.params), **losses}
        return LOG_MANIFEST, json.dumps(data) + "\n"

    def alternatives(self) -> Iterator[tuple[str, Self]]:
        for keywords in alternative_keywords(self.network):
            changes = (f"{name} = {json_value(value)}" for name, value in keywords.items())
            yield " and ".join(changes), self.assuming(**keywords)


def listed(values: Mapping[str, Any]) -> str:
    return ", ".join(f"{name}={value}" for name, value in values.items())


def kept_orders(trace: Trace) -> set[str]:
    """Return the names of the node classes whose dict order is part of the trace's states."""
    nodes = (getattr(value, "node", None) for value in trace.vectors[0])
    return {n.kind.__name__ for n in nodes if isinstance(n, Snapshot) and not n.is_merged}


def json_value(value: object) -> object:
    if isinstance(value, Mapping):
        return {str(key): json_value(part) for key, part in value.items()}
    if isinstance(value, tuple | list):
        return [*map(json_value, value)]
    if not isinstance(value, str | int | float | None):
        return str(value)
    return "ALL" if value == ALL else value


def model_of(network: Network, name: str = UNNAMED) -> Model:
    """Return the transition system of a network whose steps never branch."""
    return NetworkSystem(network, name).with_model(lambda model: model)
