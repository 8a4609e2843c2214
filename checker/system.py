"""`System`: a model with all its settings, independent of the kind of input it came from.

`loader.load` returns a `NetworkSystem` or a `ScenarioSystem`. All other code uses this interface.
"""

from __future__ import annotations

import json
import os
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, replace
from hashlib import sha256
from typing import TYPE_CHECKING, Any, ClassVar, Self, TypeVar

from roamcheck.checker.loading.libraries import library_hashes
from roamcheck.model.compiler.layout import NodeLayout
from roamcheck.model.interface import Measure, Model

from .traces.trace import Presenter, Trace
from .verdicts.verdict import Exploration, Verdict

if TYPE_CHECKING:
    from roamcheck.model.classes.lowering import Lowering
    from roamcheck.model.runtime.log import NodeConfig

T = TypeVar("T")

# Every JSON result has all of these keys; those that do not apply to its input are null.
DESCRIPTION_KEYS = (
    "scenario",
    "network",
    "file",
    "set",
    "protocol",
    "readings",
    "world",
    "assumptions",
)


@dataclass(frozen=True, kw_only=True, repr=False)
class System(ABC):
    """A network or scenario that is ready to be checked. Create one with `roamcheck.load`."""

    file: str | None = None  # the target as the user wrote it
    selected: tuple[str, ...] = ()  # the properties requested by name; empty: all

    default_max_states: ClassVar[int | None] = None

    # ---- identity --------------------------------------------------------------------------------

    @property
    @abstractmethod
    def name(self) -> str: ...

    @property
    @abstractmethod
    def world(self) -> str:
        """Either "real" or "ideal"."""

    @abstractmethod
    def settings(self) -> dict[str, Any]:
        """Return the parameters and options that the verdicts depend on, as JSON."""

    @abstractmethod
    def sources(self) -> Mapping[str, str] | None:
        """Return the SHA-256 of each source of the model, or None if the sources are unknown."""

    @abstractmethod
    def heading(self) -> list[str]:
        """Return the lines that name the model and state its assumptions."""

    def fault_model(self) -> list[str]:
        """Return the phrases that state the assumed faults. A search may refine the tick."""
        return []

    def fault_model_lines(self) -> list[str]:
        """Return the part of the heading that states the fault model."""
        return []

    def without_capacity(self) -> Self:
        """Return the system with unbounded queues, for commands that follow single executions."""
        return self

    def source_files(self) -> list[str]:
        """Return the paths of the user's files from which the model was loaded."""
        return [self.file] if self.file and os.path.isfile(self.file) else []

    def describe(self) -> dict[str, Any]:
        """Return the model's name, file, settings and fault model, as JSON."""
        return {
            **dict.fromkeys(DESCRIPTION_KEYS),
            "file": self.file,
            **self.settings(),
            "fault_model": self.fault_model() or None,
        }

    @property
    def lowering(self) -> Lowering | None:
        """The class nodes of the latest model, if it has any."""
        return None

    def library_hashes(self) -> dict[str, str]:
        """Return a hash of each installed package that the latest model's class nodes use."""
        return (
            {} if self.lowering is None else library_hashes(self.lowering.nodes.findings.packages)
        )

    def library_inputs(self) -> dict[str, str]:
        """Return `library_hashes` as inputs that a stored search must match to be resumed."""
        return {f"checksum of {name}": value for name, value in self.library_hashes().items()}

    def digest(self) -> str | None:
        """Return a hash of the settings and sources, or None if the sources are unknown."""
        sources = self.sources()
        return None if sources is None else json_digest([self.settings(), sources])

    def __repr__(self) -> str:
        return f"<System {'; '.join(self.heading())}>"

    # ---- checking --------------------------------------------------------------------------------

    @abstractmethod
    def select(self, properties: Sequence[str]) -> Self:
        """Return the system restricted to `properties`; unchanged if there are none."""

    def with_all_properties(self) -> Self:
        """Undo `select`."""
        return replace(self, selected=()) if self.selected else self

    @abstractmethod
    def with_layout(self, use: Callable[[Model, NodeLayout], T]) -> T:
        """As `with_model`, and also pass the mapping of nodes and links to slots."""

    def with_model(self, use: Callable[[Model], T]) -> T:
        """Build the transition system and return `use(model)`.

        A network learns how far its steps branch only during a search. It then rebuilds the model
        and calls `use` again, so `use` must let RebuildModel propagate.
        """
        return self.with_layout(lambda model, _: use(model))

    def imports(self) -> AbstractContextManager[object]:
        """Return the context in which the model's code finds its own modules."""
        return nullcontext()

    def branching(self, at_least: Mapping[str, int] | None = None) -> dict[str, int]:
        """Raise the branch limits to `at_least` and return them. Step indices depend on them."""
        return {}

    def for_exhaustive_search(self, is_local: bool = True) -> Self:
        """Return the system for a search. `is_local`: one process sees all of it, without resuming.

        Only then can the states of class nodes that differ in dict order be merged.
        """
        return self

    def with_symmetry(self, obstacle: str | None) -> Self:
        """Return the system that uses its declared symmetry, or reports why it does not."""
        return self

    def symmetry_notes(self) -> list[str]:
        """Return the line that says why a declared symmetry is not used, if that is so."""
        return []

    def symmetric_model(self, model: Model) -> Model | None:
        """Return the current model prepared for symmetry reduction, if the system uses it."""
        return None

    def excluding_failure(self, error: BaseException) -> Self | None:
        """Return a system that prunes the steps that raise where `error` did, if it can."""
        return None

    def why_not_applicable(self) -> str | None:
        """Return why there is no model to check, or None."""
        return None

    def all_verdicts(self, verdicts: Mapping[str, Verdict]) -> dict[str, Verdict]:
        """Return `verdicts` with the properties that do not apply added."""
        return dict(verdicts)

    def is_required(self, name: str) -> bool:
        """Return whether a property affects the exit code even if it was not selected."""
        return True

    def label(self, name: str) -> str:
        """Return the property's name as tables show it."""
        return name if self.is_required(name) else f"{name} (not promised)"

    @abstractmethod
    def warnings(self, model: Model | None, exploration: Exploration | None) -> Iterator[str]:
        """Yield the reasons why a verdict may mean less than it seems to."""

    def measures(self) -> tuple[Measure, ...]:
        """Return the state metrics that a guided search maximizes."""
        return ()

    def with_coverage(self) -> Self:
        """Return the system with the instrumentation that `guard_coverage` needs."""
        return self

    def without_coverage(self) -> Self:
        """Return a copy without instrumentation or compiled models, which cannot be pickled."""
        return replace(self)

    def guard_coverage(self) -> dict[str, list[str]] | None:
        """Return the guards of a published algorithm that were never true, false or reached."""
        return None

    # ---- traces ----------------------------------------------------------------------------------

    @property
    @abstractmethod
    def presenter(self) -> Presenter: ...

    @property
    def trace_stem(self) -> str | None:
        """The start of the names of trace files; None if traces cannot be saved."""
        return self.name

    @property
    def database_name(self) -> str:
        """The model's subfolder in a Hypothesis example database."""
        return self.name

    @property
    def required_target(self) -> str | None:
        """The target that `replay` and `validate` need; None if the files are self-contained."""
        return None

    @abstractmethod
    def encode(self, trace: Trace) -> str:
        """Return the contents of the trace's file."""

    # ---- running over sockets, and validating logs -----------------------------------------------

    @abstractmethod
    def on_sockets(self) -> Self:
        """Return the system under the assumptions that hold for TCP."""

    @abstractmethod
    def node_configs(self, mutant: str | None = None) -> dict[str, NodeConfig]:
        """Return what each node's process needs. `mutant` is NAME or NAME@NODE."""

    @property
    @abstractmethod
    def tolerates_loss(self) -> bool:
        """Whether `run` may drop messages."""

    @property
    def subscribers(self) -> tuple[str, ...]:
        """The nodes whose received events `run` reports."""
        return ()

    @abstractmethod
    def allowing_losses(self, count: int) -> Self:
        """Return the system with a budget of at least `count` lost messages."""

    @abstractmethod
    def log_manifest(self) -> tuple[str, str]:
        """Return the name and text of the file that identifies the model in a log folder."""

    @abstractmethod
    def alternatives(self) -> Iterator[tuple[str, Self]]:
        """Yield variants that differ in one assumption, likeliest first, with the difference."""


def json_digest(value: object) -> str:
    return sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()
