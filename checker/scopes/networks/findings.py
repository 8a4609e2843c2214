"""Report a failure from the check of all small graphs in the same form as a random run's."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.counterexamples.wording.display import display_name
from roamcheck.checker.families.findings import Failure, FindingFiles
from roamcheck.checker.families.networks.findings import (
    GraphFinding,
    cause_of,
    generalized,
    moves_of,
    setting_options,
)
from roamcheck.checker.families.networks.graph_use import built_links
from roamcheck.checker.families.networks.settings import GRAPH, NetworkHunt
from roamcheck.checker.support.text import plural

from .confirmation import GraphTrace
from .groups import is_connected
from .system import GraphScope


@dataclass(frozen=True, eq=False, kw_only=True, repr=False)
class ScopeFinding(GraphFinding):
    scope: GraphScope
    exceeded: float | None  # the model's `at_most`, if the trace has more optional moves

    def to_json(self, files: FindingFiles) -> dict[str, Any]:
        return super().to_json(files) | {"links": built_links(self.result.system, self.graph)}

    def source(self) -> str:
        return f"the scope {self.scope.label()}"

    def origin(self) -> str:
        size = f"{plural(len(self.graph), 'node')} and {plural(self.moves, 'move')}"
        text = f"{self.source()}: {size}"
        if self.exceeded is not None:
            text += f", beyond the model's at_most={self.exceeded}"
        if not is_connected(self.graph):
            text += "; to leave out graphs that are not connected, raise ValueError for them"
        return text


def finding_of(hunt: NetworkHunt, scope: GraphScope, name: str, found: GraphTrace) -> ScopeFinding:
    trace = found.result.traces[name]
    system = found.result.system
    assert trace.violation is not None
    assert isinstance(system, NetworkSystem)
    failure = generalized(Failure(name, trace.violation))
    moves = moves_of(trace)
    params = {key: text for key, text in system.params.items() if key != GRAPH}
    sizes = ["--nodes", str(scope.nodes)]
    if scope.moves is not None:
        sizes += "--moves", str(scope.moves)
    if scope.overlap:
        sizes += "--concurrent-moves", str(scope.overlap)
    return ScopeFinding(
        name=name,
        failures=(failure,),
        cause=cause_of(failure, moves),
        result=found.result,
        found_size=scope.nodes,
        graph=found.graph,
        moves=len(moves),
        check_options=(*sizes, *setting_options(hunt, params, display_name(name, system))),
        scope=scope,
        exceeded=found.at_most if found.optional_moves > found.at_most else None,
    )
