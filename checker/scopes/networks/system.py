"""Load a user's model for `check --nodes`, which searches every graph of the given sizes.

A `GraphScope` holds one size, with bounds on moves such as link changes.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from typing import Any, NoReturn, cast

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.families.networks.graph_use import graph_warnings, ignores, param_warnings
from roamcheck.checker.families.networks.settings import GRAPH, NetworkHunt, with_size
from roamcheck.checker.families.networks.system import (
    FamilySystem,
    common_name,
    hunt_of,
    require_properties,
)
from roamcheck.checker.families.sizes import counted
from roamcheck.checker.graphs.adjacency import node_names
from roamcheck.checker.scopes.verdict import DEFAULT_CONCURRENT_MOVES, STORED_NAME, require_overlap
from roamcheck.checker.support.facts import coverage_line
from roamcheck.checker.support.options import as_sizes, require_integer
from roamcheck.checker.support.text import plural
from roamcheck.model.network import ALL
from roamcheck.model.scoped import paces_itself, scoped
from roamcheck.nodes.errors import ModelError, UsageError
from roamcheck.nodes.support.records import record
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .groups import Grouping, every_graph

MAX_NODES = 5  # five nodes have 1,024 graphs; six have 32,768


@dataclass(frozen=True, slots=True)
class GraphScope:
    nodes: int
    # The most moves before the network must finish its pending work. None: the model decides.
    overlap: int | None
    starts_connected: bool = False
    keeps_bounds: bool = False  # whether the model counts its own moves; see `paces_itself`
    moves: int | None = None  # the most moves in total, in place of the model's `at_most`

    @property
    def is_plain(self) -> bool:
        """Whether the scope has exactly the executions of an ordinary check of each graph."""
        return self.moves is not None and self.overlap is None

    def total(self) -> str:
        if self.moves == 0:  # the listed moves still happen
            return "only the moves that must happen"
        return "" if self.moves is None else f"at most {plural(self.moves, 'move')} in all"

    def bound(self) -> str:
        bounds = ["the model's own limits on moves"] if self.keeps_bounds else []
        if self.moves is not None:
            bounds.append(self.total())
        if self.overlap:
            bounds.append(plural(self.overlap, "concurrent move"))
        return " and ".join(bounds)

    def __str__(self) -> str:
        start = ", connected at first" if self.starts_connected else ""
        return f"{plural(self.nodes, 'node')}{start}; {self.bound()}"

    def label(self) -> str:
        overlap = f"-concurrent{self.overlap}" if self.overlap else ""
        total = "" if self.moves is None else f"-moves{self.moves}"
        return f"n{self.nodes}{total}{overlap}{'-limited' if self.keeps_bounds else ''}"

    def to_json(self) -> dict[str, Any]:
        # Omit "moves" if it is unset, so that the digests in older files stay valid.
        total = {} if self.moves is None else {"moves": self.moves}
        return {"nodes": self.nodes, "concurrent_moves": self.overlap, **total}


@record(frozen=True, repr=False, kw_only=True)
class GraphScopesSystem(FamilySystem):
    """A model with the scopes to check. `network` is built on one of the largest graphs."""

    scopes: tuple[GraphScope, ...]
    lifted: float  # the model's own limit on moves, `at_most`, which the scopes override

    def bounds(self) -> str:
        text = f"every graph of {counted(self.hunt.nodes, 'node')}"
        if total := self.scopes[0].total():
            text += f", with {total}"
        if self.lifted not in (ALL, self.scopes[0].moves):
            text += f"; the model's at_most={self.lifted} is {'replaced' if total else 'lifted'}"
        return coverage_line("covers", text)

    def settings(self) -> dict[str, Any]:
        bounds = {
            "scopes": [scope.to_json() for scope in self.scopes],
            "lifted_at_most": None if self.lifted == ALL else self.lifted,
        }
        return NetworkSystem.settings(self) | {STORED_NAME: bounds}

    def racing_settings(self) -> Mapping[str, object]:
        """Return the settings that let moves overlap, taken from a single graph's network."""
        return first_system(self.hunt, self.hunt.nodes[-1]).racing_settings()

    def two_subscriber_settings(self) -> Mapping[str, object]:
        return first_system(self.hunt, self.hunt.nodes[-1]).two_subscriber_settings()

    def builder(self) -> NoReturn:
        raise UsageError("a check with nodes has no single model; set the graph instead")


def load_graph_scopes(
    target: Any,
    *,
    nodes: object,
    concurrent_moves: int | None = None,
    moves: object = None,
    properties: Sequence[str] = (),
    **options: Any,
) -> GraphScopesSystem:
    """Load a model with a scope for each size in `nodes`. Raises UsageError and ModelError.

    `options` are passed to `hunt_of`.
    """
    sizes = as_sizes("--nodes", nodes)
    if not sizes or sizes.step != 1 or sizes[0] < 1 or sizes[-1] > MAX_NODES:
        raise UsageError(f"--nodes: a check takes 1-{MAX_NODES}; `hunt` samples larger graphs")
    require_overlap("concurrent_moves", concurrent_moves)
    total = total_of(moves)
    hunt = hunt_of(target, sizes, properties, "--nodes", **options)
    samples = [first_system(hunt, size) for size in sizes]
    hunt = replace(hunt, selected=tuple(common_name(name, samples) for name in hunt.selected))
    sample = samples[-1]
    sample.refuse_opaque_nodes("check --nodes", "use `hunt`")
    require_properties(sample)
    builder = sample.builder()
    builder.with_model(lambda _: None)  # compile once, to report errors in the model
    if ignores(hunt, sample, lambda stand_in: stand_in):
        raise UsageError(
            f"{hunt.factory.name} ignores its `{GRAPH}`, so --nodes would have no effect; build the"
            " nodes and links from that parameter"
        )
    own = sample.network.concurrent_moves
    keeps_bounds = paces_itself(sample.network)
    default = None if keeps_bounds else DEFAULT_CONCURRENT_MOVES
    overlap = concurrent_moves or (default if own == ALL else int(own))
    if total is not None:
        if keeps_bounds:
            raise UsageError(
                "--moves cannot bound a model that counts its own moves (pubsub, or on_rest) or has"
                " strongly fair ones; set the number in the model, whose limits a scope keeps"
            )
        overlap = concurrent_moves
    parts = {field.name: getattr(sample, field.name) for field in fields(sample)}
    parts["params"] = {name: text for name, text in sample.params.items() if name != GRAPH}
    parts["param_warnings"] = param_warnings(hunt, samples)
    parts["network"] = scoped([sample.network], overlap, total)
    return GraphScopesSystem(
        **parts,
        hunt=hunt,
        libraries=builder.library_hashes(),
        warnings=(*parts["param_warnings"], *scope_warnings(hunt, sample, total)),
        scopes=tuple(
            GraphScope(size, overlap, keeps_bounds=keeps_bounds, moves=total) for size in sizes
        ),
        lifted=sample.network.at_most if sample.network.may and not keeps_bounds else ALL,
    )


def total_of(moves: object) -> int | None:
    """Return `--moves` as one number. It may arrive as a range, which other commands accept."""
    if isinstance(moves, range | str):
        counts = as_sizes("--moves", moves) or ()
        if len(counts) != 1:
            raise UsageError("--moves takes one number with --nodes; fewer moves are covered too")
        moves = counts[0]
    require_integer("moves", moves, 0)
    return cast("int | None", moves)


def first_system(hunt: NetworkHunt, size: int) -> NetworkSystem:
    """Return the system of the first graph of this size that the model accepts, or raise."""
    grouping = Grouping(hunt)
    graphs = every_graph(size)
    for graph, _ in grouping.accepted(graphs):
        return hunt.system(graph)
    error = grouping.refusals[0]
    raise with_size(error, graphs[0]) if isinstance(error, ModelError) else error


def scope_warnings(
    hunt: NetworkHunt, largest: NetworkSystem, moves: int | None
) -> Iterator[CodedWarning]:
    yield from graph_warnings(hunt, largest)
    names = node_names(hunt.nodes[-1])
    can_have_links = len(largest.network.initial_nodes()[0]) > 1
    if can_have_links and ignores(hunt, largest, lambda near: dict.fromkeys(names, near)):
        yield CodedWarning(
            Code.PARTIAL_GRAPH,
            "the function reads no neighbours, so all graphs of a size give the same network",
        )
    graphs = (graph for size in hunt.nodes for graph in every_graph(size))
    if moves and not any(network.may for _, network in Grouping(hunt).accepted(graphs)):
        yield CodedWarning(
            Code.UNUSED_ENTRY,
            "--moves bounds only the moves of may=[…], and the model has none; pass --moves 0",
            subject="moves",
        )
    if largest.network.symmetric:
        yield CodedWarning(
            Code.NO_SYMMETRY, "symmetry reduction was not applied: most graphs tell the nodes apart"
        )
