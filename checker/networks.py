"""`NetworkSystem`: a user-defined `Network`, compiled to a transition system on demand."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import Any, ClassVar, NoReturn, Self

from roamcheck.checker.liveness.properties import (
    LIVENESS,
)
from roamcheck.model import formats
from roamcheck.model.compiler.execution import DiallingDetected
from roamcheck.model.compiler.layout import NodeLayout
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.compiler.properties import (
    compile_constraint,
    compile_properties,
    function_label,
    lambda_location,
    partially_applied_properties,
)
from roamcheck.model.compiler.steps import BranchLimitExceeded
from roamcheck.model.interface import Layout, Model, Step, StepContext, StepKind
from roamcheck.model.network import ALL, Network
from roamcheck.model.runtime.log import NodeConfig, log_codec
from roamcheck.spec.errors import HandlerError, ModelError, RoamcheckError, UsageError

from .failures import NO_EXCEPTION, format_error
from .projects import Project
from .system import System, T, json_digest
from .traces import network_format
from .traces.presenter import NodePresenter
from .traces.trace import Trace
from .verdict import Exploration, Holds
from .watchdog import watch_user_code

LOG_MANIFEST = "network.json"
UNNAMED = "network"
RELINKS = "nodes that open or close links"  # a branch limit: 1 once such a node has been seen
ASSUMPTIONS = ("order", "losses", "duplicates", "early")
ALTERNATIVES: dict[str, Any] = {
    "early": ALL,
    "losses": ALL,
    "order": "any",
    "duplicates": ALL,
    "world": "ideal",
}


@dataclass(frozen=True, repr=False)
class NetworkSystem(System):
    network: Network
    factory_name: str = UNNAMED
    params: Mapping[str, str] = field(default_factory=dict)  # as `--set` takes them
    project: Project | None = None  # None: the network was passed as an object
    overrides_losses: bool = False
    import_context: Project | None = None  # for the lazy imports of an object on a Spark executor
    # What the searches so far have learned; every `replace` starts afresh.
    branch_limits: dict[str, int] = field(default_factory=dict, init=False, compare=False)
    compilers: list[NetworkCompiler] = field(default_factory=list, init=False, compare=False)

    default_max_states: ClassVar[int] = 5_000_000  # a network's state space may be infinite

    @property
    def name(self) -> str:
        return self.factory_name

    @property
    def world(self) -> str:
        return self.network.world

    def assumptions(self) -> dict[str, Any]:
        return {name: json_value(getattr(self.network, name)) for name in ASSUMPTIONS}

    def settings(self) -> dict[str, Any]:
        return {
            "network": self.name,
            "set": dict(self.params),
            "world": self.world,
            "assumptions": self.assumptions(),
        }

    def sources(self) -> Mapping[str, str] | None:
        return None if self.project is None else self.project.sources

    def source_files(self) -> list[str]:
        if self.project is None:
            return []
        files = [*self.project.find_sources().values(), *self.project.imported_files().values()]
        return sorted({*map(str, files)})

    def heading(self) -> list[str]:
        def listed(values: Mapping[str, Any]) -> str:
            return ", ".join(f"{name}={value}" for name, value in values.items())

        call = f"{self.name}({listed(self.params)})" if self.params else self.name
        return [call, f"world {self.world}; {listed(self.assumptions())}"]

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
            while True:
                try:
                    compiler = NetworkCompiler(
                        self.network, self.branching(), RELINKS in self.branch_limits
                    )
                    compiler.reactions = reactions
                    self.compilers[:] = [compiler]
                    return use(self.restricted(compile_model(compiler, self.name)), compiler)
                except BranchLimitExceeded as exceeded:
                    needed, key = exceeded.args
                    self.branching({key: max(needed, 2 * self.branch_limits.get(key, 1))})
                except DiallingDetected:
                    self.branching({RELINKS: 1})
                except (RoamcheckError, MemoryError):
                    raise
                except (Exception, SystemExit) as error:  # in a property or a move
                    raise ModelError(format_error(error)) from error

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
        for prop in () if model is None else model.properties:
            if prop.vacuity_note and not prop.predicates:
                yield f"{prop.name} was never evaluated: {prop.vacuity_note}"
        verdicts = {} if exploration is None else exploration.verdicts
        holding = {name for name, verdict in verdicts.items() if isinstance(verdict, Holds)}
        if model is not None and exploration is not None and exploration.complete:
            yield from coverage_warnings(model, exploration)
        for compiler in self.compilers:
            yield from compiler.handler_warnings()
        for compiler in self.compilers if holding else ():
            for name, scope in partially_applied_properties(compiler):
                if name in holding:
                    yield f"{name} was {scope}: a parameter named after a node is that node"
            for node, peer in islice(compiler.deferred_timers.items(), 1):
                yield (
                    f"the timer of {node} for {peer} fired only while no message was in flight"
                    " between them; Network(early=N) allows N premature timeouts, and an explicit"
                    " Network(early=0) silences this warning"
                )

    # ---- traces ----------------------------------------------------------------------------------

    @property
    def presenter(self) -> NodePresenter:
        return NodePresenter()

    @property
    def database_name(self) -> str:
        # Hypothesis deletes examples that pass, so other models and settings must not see them.
        module = None if self.project is None else self.project.module_name
        return f"{self.name}.{json_digest([module, self.settings(), self.selected])[:8]}"

    @property
    def required_target(self) -> str:
        return self.file or "FILE.py"

    def encode(self, trace: Trace) -> str:
        inputs = {
            "network": self.name,
            "set": dict(self.params),
            "world": self.world,
            "losses": json_value(self.network.losses) if self.overrides_losses else None,
            "origin": None if self.project is None else json_digest(self.project.origin)[:16],
            "explicit_duplicates": not any(step.needs_effect for step in trace.model.steps),
            "model_digest": self.digest(),
        }
        return network_format.dumps(trace, inputs)

    # ---- running over sockets, and validating logs -----------------------------------------------

    def assuming(self, **assumptions: Any) -> Self:
        """Return the system with these `Network` keywords replaced."""
        return replace(
            self,
            network=replace(self.network, **assumptions),
            overrides_losses=self.overrides_losses or "losses" in assumptions,
        )

    def on_sockets(self) -> Self:
        return self.assuming(world="real")

    def node_configs(self, mutant: str | None = None) -> dict[str, NodeConfig]:
        if mutant is not None:
            raise UsageError("--mutant applies only to TOML scenarios; edit your model instead")
        if [*self.network.at_once]:
            raise UsageError("at_once links cannot run over sockets; remove them, or use `check`")

        def configure(_: Model, layout: NodeLayout) -> dict[str, NodeConfig]:
            assert isinstance(layout, NetworkCompiler)
            states = [
                dict(zip(layout.names, state, strict=True)) for state in layout.initial_states()
            ]
            config = NodeConfig(layout, states, log_codec(layout), format_error=format_error)
            return {node: config for node in layout.nodes if node not in layout.monitors}

        return self.with_relinks().with_layout(configure)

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
        for name, value in ALTERNATIVES.items():
            if getattr(self.network, name) != value:
                yield f"{name} = {json_value(value)}", self.assuming(**{name: value})


def coverage_warnings(model: Model, exploration: Exploration) -> Iterator[str]:
    """Yield the moves that never happen, and the properties that hold vacuously or only in part."""
    unfired = set(exploration.unfired)
    for index, step in enumerate(model.steps):
        arguments = dict(step.arguments)
        if (
            index in unfired
            and step.kind in (StepKind.ENVIRONMENT, StepKind.MAY)
            and "way" not in arguments
        ):
            call = ", ".join(f"{name}={value}" for name, value in arguments.items())
            yield f"the move {step.action}({call}) never happens: it is enabled in no state"
    for prop in model.properties:
        verdict = exploration.verdicts[prop.name]
        if isinstance(verdict, Holds) and verdict.but is not None:
            yield f"{prop.name} holds vacuously: {verdict.but}"
        if isinstance(verdict, Holds) and exploration.bounded and prop.kind in LIVENESS:
            constraint = f"within={model.constraint_name}"
            yield f"{prop.name}: executions that leave {constraint} were not checked"


def json_value(value: object) -> object:
    return "ALL" if value == ALL else value


def compile_model(compiler: NetworkCompiler, name: str) -> Model:
    """Return the network's transition system with its properties. Raises ModelError."""
    properties, constraint = tuple(compile_properties(compiler)), compile_constraint(compiler)
    try:
        return replace(
            compiler.model(name),
            properties=properties,
            constraints=constraint,
            constraint_name=function_label(compiler.net.within) if constraint else "",
        )
    except HandlerError as error:
        failure = error

    # A `start` handler raised, so there is no initial state. A model whose only step raises the
    # same error lets every command report it like any other exception.
    def start(at: StepContext) -> NoReturn:
        raise failure

    before_start = next(compiler.states_before_start())
    return Model(
        name,
        Layout(compiler.slot_specs()),
        (tuple(before_start[slot] for slot in compiler.names),),
        (Step("start", (), StepKind.PROTOCOL, start),),
        tuple(replace(prop, predicates=()) for prop in properties),
    )


def model_of(network: Network, name: str = UNNAMED) -> Model:
    """Return the transition system of a network whose steps never branch."""
    return NetworkSystem(network, name).with_model(lambda model: model)
