"""Import and validate a user's function from a graph to a `Network`."""

from __future__ import annotations

import os
from abc import abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from inspect import Parameter
from random import Random
from typing import Any

from roamcheck.checker import targets
from roamcheck.checker.core.loading.projects import Project
from roamcheck.checker.core.networks.loading import NetworkFactory, load_factory
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.property_names import FunctionName
from roamcheck.checker.core.system import System
from roamcheck.checker.families.networks.settings import GRAPH, NetworkHunt, with_size
from roamcheck.checker.graphs.adjacency import Graph
from roamcheck.checker.graphs.topology import Topology
from roamcheck.checker.support.output import output_hidden
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.model.compiler.predicates.properties import declared_properties, default_properties
from roamcheck.nodes.errors import ModelError, UsageError
from roamcheck.nodes.support.class_caches import forget_classes
from roamcheck.nodes.support.inspection import signature_of
from roamcheck.nodes.support.quoting import printable
from roamcheck.nodes.support.records import record
from roamcheck.nodes.warning_codes import CodedWarning

COMPILED_NODES = 4  # a larger network may take seconds to compile


@record(frozen=True, repr=False, kw_only=True)
class FamilySystem(NetworkSystem):
    """A loaded model that stands for its networks on many graphs. `network` is one of them."""

    hunt: NetworkHunt
    libraries: Mapping[str, str]  # hashes of the libraries that the model uses
    warnings: tuple[CodedWarning, ...]

    def property_names(self) -> list[str]:
        return [*self.selected] or default_properties(self.network)

    def declared_name(self, name: str) -> str:
        if not (isinstance(name, FunctionName) and self.hunt.takes_graph):
            return super().declared_name(name)
        graphs = map(self.hunt.sample, {self.hunt.nodes[0], self.hunt.nodes[-1]})
        return common_name(name, [system_for(self.hunt, graph) for graph in graphs])

    @abstractmethod
    def bounds(self) -> str:
        """Return the heading's row that says which graphs are checked."""

    def heading(self) -> list[str]:
        title, *assumptions = super().heading()
        return [title, self.bounds(), *assumptions]


def hunt_of(
    target: Any,
    sizes: range,
    properties: Sequence[str],
    subject: str | None,
    *,
    topology: Topology | None = None,
    import_context: Project | None = None,
    **options: Any,
) -> NetworkHunt:
    """Import a model, and return its unvalidated hunt. `options` are the keywords of `load`.

    `subject` is an option such as "--nodes", or None. If it is given, the model must take a graph.
    """
    params = options.pop("params", None) or {}
    overrides = targets.network_overrides(params=params, **options)
    hunt = NetworkHunt(
        factory=factory_of(target, params),
        nodes=sizes,
        topology=topology,
        params=params,
        overrides=overrides,
        selected=tuple(properties or (target.selected if isinstance(target, System) else ())),
        import_context=import_context,
    )
    if subject is None and GRAPH in params:  # the user has fixed the network
        return replace(hunt, takes_graph=False)
    if takes_graph(hunt):
        if GRAPH in params:
            source = "--graph gives" if topology else f"{subject} draws"
            raise UsageError(f"{source} the {GRAPH}, so it cannot be set too; leave one out")
        return hunt
    if subject is None:
        return replace(hunt, takes_graph=False)
    advice = f", or leave {subject} out to run its own network" if subject.startswith("--") else ""
    raise UsageError(
        f"{subject} needs a function with a parameter `{GRAPH}`, and {hunt.factory.name} has none;"
        f" add one{advice}"
    )


def require_python_model(target: object) -> None:
    if isinstance(target, System):
        raise UsageError("pass the model's function, file or Network, and not a loaded model")
    if not targets.takes_params(os.fspath(target) if isinstance(target, os.PathLike) else target):
        raise UsageError("--nodes needs a Python model; to hunt a bundled protocol, use --brokers")


@record(frozen=True, kw_only=True)
class LoadedFactory(NetworkFactory):
    """Stands for a model that `load` has already built, with its parameters."""

    loaded: NetworkSystem

    def system(self, params: Mapping[str, object]) -> NetworkSystem:
        return self.loaded


def factory_of(target: Any, params: Mapping[str, object]) -> NetworkFactory:
    if isinstance(target, NetworkSystem) and not params:
        return LoadedFactory(
            target.name, target.network, target.project, target.file, loaded=target
        )
    require_python_model(target)
    forget_classes()
    target = os.fspath(target) if isinstance(target, os.PathLike) else target
    return load_factory(target, {GRAPH: {}, **params})


def takes_graph(hunt: NetworkHunt) -> bool:
    """Return whether the model's function accepts a graph, by name or in its `**keywords`."""
    function = hunt.factory.function
    parameters = signature_of(function).parameters if callable(function) else {}
    if GRAPH in parameters:
        return True
    if all(each.kind is not Parameter.VAR_KEYWORD for each in parameters.values()):
        return False
    try:  # a wrapper may pass its keywords on to a function that takes no graph
        with output_hidden():
            hunt.system(hunt.draw(hunt.nodes[:1], Random(0)))
    except (ModelError, UsageError) as error:
        return f"unexpected keyword argument {GRAPH!r}" not in str(error.__cause__)
    return True


def common_name(name: str, samples: Sequence[NetworkSystem]) -> str:
    """Return the `declared_name` that a property has in all samples. Raises UsageError.

    Namesakes are numbered in order, so the number of a function may depend on the graph.
    """
    first, *others = {sample.declared_name(name) for sample in samples}
    if others:
        raise UsageError(f"which property is called {name} depends on the graph; rename yours")
    return first


def require_properties(sample: NetworkSystem) -> None:
    known = [name for name, _ in declared_properties(sample.network)]
    for name in sample.selected:
        if name not in (*known, NO_EXCEPTION):
            choices = ", ".join(known or [NO_EXCEPTION])
            raise UsageError(f"unknown property {name!r}; choose from {printable(choices)}")


def system_for(hunt: NetworkHunt, graph: Graph) -> NetworkSystem:
    """Return `hunt.system(graph)`, and add the graph's size to any ModelError."""
    try:
        return hunt.system(graph)
    except ModelError as error:
        raise with_size(error, graph) from error


def compile_once(hunt: NetworkHunt) -> dict[str, str]:
    """Compile the model on a small graph to raise its errors, and return its libraries' hashes.

    Errors are ignored if that graph is smaller than the hunt's graphs.
    """
    graph = hunt.sample(min(hunt.nodes[0], COMPILED_NODES))
    with suppress(*(() if len(graph) in hunt.nodes else (ModelError, UsageError))):
        builder = hunt.system(graph).builder()
        builder.with_model(lambda _: None)
        return builder.library_hashes()
    return {}
