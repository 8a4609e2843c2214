"""Pack a model so that it can be loaded on Spark executors, which have none of the user's files.

The packed model is pickled inside each task that needs it. Unlike Spark's `addPyFile`, this leaves
the session unchanged, and picks up edits to the model between two jobs of one session. A *target*
is what the user names as the model: a TOML file, "FILE.py:NAME", or a Python object.
"""

from __future__ import annotations

import os
import sys
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any
from uuid import uuid4

from roamcheck.checker import loader
from roamcheck.checker.cluster.bundle import Bundle, BundleBuilder
from roamcheck.checker.cluster.failures import ShippingError as ShippingError
from roamcheck.checker.cluster.workspace import (
    ProjectLayout,
    ShippedProject,
    open_workspace,
    with_driver_paths,
)
from roamcheck.checker.core.loading.factories import as_params
from roamcheck.checker.core.loading.projects import LocatedTarget, Project, model_errors
from roamcheck.checker.core.networks.loading import locate, split_target
from roamcheck.checker.core.networks.system import ASSUMPTIONS, NetworkSystem
from roamcheck.checker.core.system import System, json_digest
from roamcheck.checker.targets import takes_params
from roamcheck.model.papers.scenario import Scenario, as_data
from roamcheck.nodes.analysis.origins import is_user_path
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.learned import Learned
lazy from roamcheck.checker.cluster.pickling import pickle_object

if TYPE_CHECKING:
    from roamcheck.checker.cluster.pickling import PickledObject


@dataclass(frozen=True, repr=False)
class ShippedTarget(ABC):
    """A snapshot of a model that can be sent to an executor and loaded there."""

    digest: str  # a hash of the model's code and data files

    @abstractmethod
    def load(self, **options: Any) -> System:
        """Load the model, with the options of `roamcheck.load`. May raise ShippingError."""

    def unpack(self) -> tuple[Any, Project | None]:
        """Return the target for `loader.load`, and the project that supplies its imports."""
        raise ShippingError("only a model's file or function can be called again")


@dataclass(frozen=True, repr=False)
class ShippedScenario(ShippedTarget):
    """A parsed TOML scenario, or its loaded system. `file` is the target as the user wrote it."""

    scenario: Scenario | System
    file: str | None

    def load(self, **options: Any) -> System:
        return replace(loader.load(self.scenario, **options), file=self.file)


@dataclass(frozen=True, repr=False)
class ShippedFile(ShippedTarget):
    """A `FILE.py:NAME` target, which the executor imports from the bundled files."""

    target: str
    layout: ProjectLayout
    bundle: Bundle

    def unpack(self) -> tuple[Any, Project | None]:
        located = LocatedTarget(self.target)
        located.project = ShippedProject(self.layout, open_workspace(self.bundle))
        return located, None

    def load(self, **options: Any) -> System:
        try:
            return loader.load(self.unpack()[0], **options)
        except ModelError as error:
            raise ModelError(with_driver_paths(str(error))) from error


@dataclass(frozen=True, repr=False)
class ShippedObject(ShippedTarget):
    """A model given as a Python object: a function, a `Network` or a loaded system.

    If the object cannot be pickled, it still loads in the process that has packed it.
    """

    pickled: PickledObject | None
    original: Any = None  # only on the driver: `__reduce__` leaves it out
    error: str = ""  # why `pickled` is None

    def __reduce__(self) -> tuple[Any, ...]:
        if self.pickled is None:
            raise ShippingError(self.error)
        return ShippedObject, (self.digest, self.pickled)

    def unpack(self) -> tuple[Any, Project | None]:
        # On the driver, the object itself is still at hand.
        if self.original is not None or self.pickled is None:
            return self.original, None
        return self.pickled.restore()

    def load(self, **options: Any) -> System:
        value, project = self.unpack()
        if project is None:
            return loader.load(value, **options)
        with project.imports():
            system = loader.load(value, **options)
        assert isinstance(system, NetworkSystem)
        return replace(system, import_context=project)


@dataclass(frozen=True, repr=False)
class ShippedSystem(ShippedTarget):
    """A packed model, with the settings that the driver has applied since loading it.

    The settings are the model's parameters, assumptions and selected properties, and `learned`:
    what earlier searches found out about how to build the model.
    """

    target: ShippedTarget
    learned: Learned
    params: Mapping[str, str] = field(default_factory=dict)
    assumptions: Mapping[str, Any] = field(default_factory=dict)
    attributes: Mapping[str, Any] = field(default_factory=dict)

    def load(self, **options: Any) -> System:
        """Load `target`, apply the driver's settings again, and check that they took effect.

        `assumptions` holds keywords of the `Network`, and `attributes` fields of the system. Raises
        ShippingError if the result does not have the digest that the driver computed.
        """
        system = self.target.load(params=as_params(self.params))
        if isinstance(system, NetworkSystem):
            network = system.network
            changed = {k: v for k, v in self.assumptions.items() if getattr(network, k) != v}
            system = replace(system.assuming(**changed), **self.attributes)
        if json_digest([system.settings(), self.target.digest]) != self.digest:
            raise ShippingError(
                f"{system.name} has other settings on an executor than on the driver;"
                " a model must not depend on the machine or on chance"
            )
        return loader.load(system.with_learned(self.learned), **options)


def ship(target: loader.Target, params: Iterable[Mapping[str, object]] = ()) -> ShippedTarget:
    """Return a picklable snapshot of a target. The values in `params` may name files to include."""
    target = os.fspath(target) if isinstance(target, os.PathLike) else target
    if isinstance(target, System):
        return ship_system(target)
    # Only Python models take parameters, so this is a TOML scenario.
    if not takes_params(target):
        scenario = loader.read_scenario(target)
        file = target if isinstance(target, str) else None
        return ShippedScenario(json_digest(as_data(scenario)), scenario, file)
    # A function or network object is pickled. "FILE.py:NAME" is sent as files.
    if not isinstance(target, str):
        return ship_object(target, strings_in(params))
    # The project is the model's file together with the modules that it imports.
    project = locate(target)[0]
    with model_errors(target):
        project.import_model()  # it may extend sys.path
    return ship_file(target, project, strings_in(params))


def ship_system(system: System) -> ShippedSystem:
    """Return a picklable snapshot of a loaded model. Raises ShippingError.

    A TOML scenario is sent as it is. A user's `Network` is sent as its files if loading them again
    gives the same network, and is pickled otherwise.
    """
    target: ShippedTarget
    # `settings` is (params, assumptions, attributes). It stays empty unless the executor loads the
    # model from files.
    settings: tuple[Mapping[str, Any], ...] = ()
    if not isinstance(system, NetworkSystem):
        system.require_shippable()
        target = ShippedScenario(str(system.digest()), system, system.file)
    elif system.project is not None and system.file and is_reloadable(system, system.project):
        # Build "FILE.py:NAME", whether or not the user's target included the name.
        file = f"{split_target(system.file)[0]}:{system.name}"
        target = ship_file(file, system.project, strings_in([system.params]))
        settings = (
            system.params,
            {name: getattr(system.network, name) for name in ("world", *ASSUMPTIONS)},
            {
                name: getattr(system, name)
                for name in ("file", "selected", "overrides_losses", "unchecked_networks")
            },
        )
    else:
        # Leave the driver's import state out of the pickle. The executor sets up its own.
        with system.imports():
            shipped = ship_object(replace(system, project=None, import_context=None), ())
        target = replace(shipped, original=system)
    digest = json_digest([system.settings(), target.digest])
    return ShippedSystem(digest, target, system.learned, *settings)


def is_reloadable(system: NetworkSystem, project: Project) -> bool:
    """Return whether loading the system's file again gives the same network."""
    # A parameter that is not a literal is recorded as "<object ...>", and cannot be rebuilt.
    has_objects = any(text.startswith("<object ") for text in system.params.values())
    # The calling program may itself have imported one of the model's modules, and changed its
    # globals. Loading the file again would lose those changes.
    shared = (sys.modules.get(n) for n in project.sources if n not in project.modules)
    is_shared = any(module and project.owns(module.__name__, module) for module in shared)
    return not has_objects and not is_shared and project.matches_files()


def ship_file(target: str, project: Project, strings: Iterable[str]) -> ShippedFile:
    """Bundle the project's modules, and the data files that its code or `strings` name.

    `target` is "FILE.py:NAME" or "module:NAME", and `project` has already imported it.
    """
    roots = [os.path.abspath(root) for root in project.roots]
    builder = BundleBuilder([*roots, *sys.path, *project.fallback_roots], strings)
    files = {name: path.absolute() for name, path in project.find_sources().items()}
    for name, path in (project.imported_files() | files).items():
        builder.add_model(name, path.absolute())
    bundle = builder.build()
    layout = ProjectLayout(
        path=str(project.path),
        module_name=project.module_name,
        roots=roots,
        fallback_roots=[*filter(is_user_path, builder.search_path)],
        files={name: str(path) for name, path in files.items() if name in project.sources},
    )
    # The last item is the NAME of the target, since one file may define several models.
    digest = json_digest([bundle.digest, project.module_name, split_target(target)[1]])
    return ShippedFile(digest, target, layout, bundle)


def ship_object(value: object, strings: Iterable[str]) -> ShippedObject:
    """Pack a model object by pickling it.

    If pickling fails, the error is postponed until the packed model is sent to an executor.
    """
    # An object that cannot be pickled cannot be hashed. It gets a random digest, so that it matches
    # no earlier model.
    if find_spec("pyspark") is None:
        return ShippedObject(
            uuid4().hex, pickled=None, original=value, error="shipping a function needs pyspark"
        )
    try:
        pickled = pickle_object(value, strings)
    except ShippingError as error:
        return ShippedObject(uuid4().hex, pickled=None, original=value, error=str(error))
    return ShippedObject(pickled.digest, pickled, original=value)


def strings_in(params: Iterable[Mapping[str, object]]) -> set[str]:
    """Return the parameter values that may name files.

    `params` has one mapping of parameter names to values for each configuration.
    """
    values = (value for point in params for value in point.values())
    texts = {str(value).strip("'\"") for value in values if isinstance(value, str | Path)}
    return {text for text in texts if not text.isdigit()}
