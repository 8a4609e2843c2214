"""Detect whether the user's function that builds a network ignores its `graph` argument.

Building on two graphs and comparing the links is not enough: the graph may be used only in a
controller's table or in a property. So the function is called with a stand-in that raises if it is
indexed, iterated, compared or printed. The function ignores the argument if it still builds its
usual network, and keeps no reference to the stand-in.
"""

from __future__ import annotations

import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from random import Random
from typing import NoReturn

import networkx as nx

from roamcheck.checker.core.loading.factories import missing_params
from roamcheck.checker.core.loading.projects import model_errors
from roamcheck.checker.core.networks.loading import arguments_of
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.system import System
from roamcheck.checker.graphs.adjacency import Graph, literal
from roamcheck.checker.graphs.roles import captured_parameters, named_nodes
from roamcheck.checker.graphs.topology import Topology
from roamcheck.checker.hooks import NetworkHooks
from roamcheck.checker.support.output import output_hidden
from roamcheck.checker.support.text import plural
from roamcheck.model.network import Network
from roamcheck.nodes.errors import RoamcheckError, UsageError
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .settings import GRAPH, NetworkHunt, link_list

PROBED_SIZES = 8
WATCHED_GRAPHS = 8


class Unusable:
    def refuse(self, *_: object) -> NoReturn:
        raise TypeError("the graph is used")

    __repr__ = __reduce_ex__ = __eq__ = refuse


class UnusableNumber(Unusable):
    __bool__ = __getattribute__ = Unusable.refuse  # `isinstance` reads `__class__`


def built_graph(network: Network) -> Graph:
    """Return the network's initial graph, skipping malformed links for the compiler to report."""
    graph: nx.Graph[str] = nx.empty_graph(map(str, network.initial_nodes()[0]))
    for link in network.initial_links():
        if isinstance(link, tuple | list | set | frozenset) and len(ends := {*map(str, link)}) == 2:
            graph.add_edge(*ends)
    return literal(graph)


def visible_graph(system: NetworkSystem) -> Graph:
    """Return the network's graph, without a library's helper nodes."""
    is_hidden = system.presenter.is_hidden
    return {
        name: [other for other in near if not is_hidden(other)]
        for name, near in built_graph(system.network).items()
        if not is_hidden(name)
    }


def built_links(system: System, given: Graph) -> str:
    """Describe the network's actual links, which may differ from the `given` graph."""
    assert isinstance(system, NetworkSystem)
    built = visible_graph(system)
    if system.network.links is not None or built == given:
        return link_list(built)
    text = f"{', '.join(built)}, each with all others"
    if given.keys() <= built.keys():  # the nodes may have been told their neighbours
        text += f"; the function was given {link_list(given)}"
    return text


def ignores(hunt: NetworkHunt, sample: NetworkSystem, place: Callable[[object], object]) -> bool:
    """Return whether the function ignores a stand-in, passed as `graph=place(stand_in)`."""
    stand_in = Unusable()
    kept = weakref.ref(stand_in)
    try:
        with sample.imports():
            network = replace(hunt, params={**hunt.params, GRAPH: place(stand_in)}).network({})
    except RoamcheckError, TypeError:
        return False
    del stand_in
    if kept() is not None or not network.initial_nodes():
        return False
    return built_graph(network) == built_graph(sample.network)


def param_warnings(hunt: NetworkHunt, samples: Sequence[NetworkSystem]) -> tuple[CodedWarning, ...]:
    """Return the samples' warnings, plus one for each integer parameter that a graph overrides.

    For example, in `graph = graph or line(size)`, `size` has no effect once a graph is given.
    """
    samples = [*samples]
    rng = Random(0)
    # The function may draw, or meet a tie, on some graphs only. A hunt's runs do not watch it.
    for _ in range(WATCHED_GRAPHS if hunt.takes_graph else 0):
        with suppress(RoamcheckError), output_hidden():
            samples.append(hunt.system(hunt.draw(hunt.nodes[:PROBED_SIZES], rng)))
    warnings = [*dict.fromkeys(each for sample in samples for each in sample.param_warnings)]
    factory = hunt.factory
    # Only a function that builds a network both with and without a graph can be compared.
    if not hunt.takes_graph or missing_params(factory.function, hunt.params):
        return tuple(warnings)
    with samples[0].imports():
        for name, argument in arguments_of(factory.name, factory.function, hunt.params).items():
            if type(argument.value) is not int or not reads_number(hunt, hunt.params, name):
                continue
            # Try several graphs, since the function may use the parameter only for some shapes.
            graphs = map(hunt.sample, [*hunt.nodes[:PROBED_SIZES], hunt.nodes[-1]])
            if not any(reads_number(hunt, hunt.arguments(graph), name) for graph in graphs):
                text = f"{name} has no effect beside a graph; leave it out"
                warnings.append(CodedWarning(Code.UNUSED_SETTING, text, name))
    return tuple(warnings)


def reads_number(hunt: NetworkHunt, params: Mapping[str, object], name: str) -> bool:
    """Return whether the function uses or keeps a stand-in for the parameter `name`."""
    factory = hunt.factory
    stand_in = UnusableNumber()
    kept = weakref.ref(stand_in)
    try:
        with model_errors(factory.file or factory.function), output_hidden():
            arguments = arguments_of(factory.name, factory.function, params)
            values = {key: each.value for key, each in arguments.items()}
            # Keep the network alive, so that the weak reference `kept` shows whether the network
            # holds on to the stand-in.
            _network = factory.function(**values | {name: stand_in})
    except RoamcheckError:
        return True
    del stand_in
    return kept() is not None


def fitted(hunt: NetworkHunt, sample: NetworkSystem) -> NetworkHunt:
    """Return the settings `hunt`, adapted to how the function uses its graph. Raises UsageError.

    If the function ignores the graph, its own network becomes the fixed topology. Otherwise, the
    nodes of a given graph that the code names are marked as required.
    """
    given = hunt.topology
    if ignores(hunt, sample, lambda stand_in: stand_in):
        own = Topology(built_graph(sample.network), is_fixed=True)
        if given is not None and given.graph != own.graph:
            raise UsageError(
                f"{hunt.factory.name} ignores its `{GRAPH}`, so --graph would have no effect; build"
                " the nodes and links from that parameter"
            )
        return replace(hunt, topology=own, nodes=own.sizes())
    if given is None:
        return hunt
    params = hunt.params.values()
    required = named_nodes(hunt.factory.function, params, sample.network, given.graph)
    return replace(hunt, topology=replace(given, required=required))


def graph_warnings(hunt: NetworkHunt, largest: NetworkSystem) -> Iterator[CodedWarning]:
    """Yield warnings about the graph, and about how the model's function uses it.

    `hunt` comes from `fitted`, and `largest` is its system for a graph of the greatest size.
    """
    topology = hunt.topology
    built = largest.network.initial_nodes()[0].keys()
    # Do not warn if the network keeps the graph's largest component. The guide advises dropping the
    # other components, and the report says so.
    omits_only_islands = topology is not None and topology.largest_group <= built
    if len(built) < (size := len(hunt.sample(hunt.nodes[-1]))) and not omits_only_islands:
        yield CodedWarning(
            Code.FEWER_NODES,
            f"the network for a graph of {size} nodes has only {plural(len(built), 'node')}",
        )
    if topology is None:
        return
    yield from NetworkHooks.of(largest.network).graph_caveats()
    if not hunt.takes_graph:
        return
    if topology.warning is not None:
        yield topology.warning
    if topology.is_fixed:
        yield CodedWarning(
            Code.FIXED_GRAPH,
            f"the function ignores its `{GRAPH}`, so every run has the same network; build it"
            " from that parameter, and pass your topology to `hunt --graph FILE`",
        )
        return
    graph = topology.graph
    # A single node has no links to lose. Such a model may keep its network in the environment.
    has_other_links = len(built) > 1 and built_graph(largest.network) != graph
    if has_other_links and ignores(hunt, largest, lambda near: dict.fromkeys(graph, near)):
        yield CodedWarning(
            Code.PARTIAL_GRAPH,
            "the function reads no neighbours, so the links of --graph have no effect",
        )
    if topology.was_directed:
        yield CodedWarning(
            Code.DIRECTED_GRAPH,
            "the graph is directed, but each of its links is used in both directions",
        )
    for parameter in captured_parameters(largest.network, graph):
        yield CodedWarning(
            Code.PROPERTY_PARAMETER,
            f"a property's parameter `{parameter}` stands only for the graph's node of that name;"
            " rename it to check all nodes, or else remove its annotation",
            parameter,
        )
