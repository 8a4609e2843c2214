"""Describe a shrunk failure of a user's network, for the report of a hunt or a scope.

A finding has its graph, its cause, and a `roamcheck check` command that searches that graph
exhaustively for a shortest trace.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.counterexamples.traces.elapsed import is_tick
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.counterexamples.wording.display import display_name
from roamcheck.checker.families.cause_wording import WITHOUT_MOVES
from roamcheck.checker.families.findings import Cause, Failure, Finding, FindingFiles
from roamcheck.checker.graphs.adjacency import Graph
from roamcheck.checker.hooks import NetworkHooks
from roamcheck.checker.support.facts import Coverage, Fact, detail
from roamcheck.checker.support.storage.filenames import safe_stem
from roamcheck.checker.support.text import plural
from roamcheck.checker.support.windows import IS_WINDOWS
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.model.compiler.budget import AT_REST, RENEW
from roamcheck.model.interface import StepKind
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.violation import Violation

from .graph_use import built_links
from .settings import GRAPH, NetworkHunt

MOVE_LIMIT = "at_most"


@dataclass(frozen=True, eq=False, kw_only=True, repr=False)
class GraphFinding(Finding):
    """A shrunk failure in a user's network. `result` is its replay on `graph`."""

    graph: Graph
    moves: int  # the number of moves and faults in the trace
    check_options: tuple[str, ...]  # the options with which `check` looks for a shortest trace
    # Why the run exceeds the usual bounds, if it does: "bursts", or such as "subscribers=3".
    excess: str = ""
    takes_graph: bool = True  # whether the model's function has a `graph` parameter

    def priority(self) -> tuple[bool, int, int, int]:
        length = 0 if self.trace is None else self.trace.length
        severity = self.result.system.severity(self.name)
        return not self.outcome.failed, -severity, len(self.graph), length

    def origin(self) -> str:
        assert self.discovery is not None
        found = plural(self.discovery.length, "step")
        if self.takes_graph:
            found = f"{plural(self.found_size, 'node')}, {found}"
        if self.excess:
            found += f", with {self.excess}"
        size = len(self.graph) if self.takes_graph else self.found_size
        return f"seed {self.seed} ({found}){self.shrunk_sizes(size, 'node')}"

    def facts(self) -> list[str]:
        if not self.takes_graph:
            return super().facts()
        links = built_links(self.result.system, self.graph)
        graph = detail("graph", f"graph={self.graph}")
        return [*super().facts(), Coverage("links", f"at the start: {links}"), graph]

    def assumptions(self) -> Fact:
        """Return the report's row of assumptions. A library's bounds are omitted: no trace needs
        them.
        """
        system = self.result.system
        assert isinstance(system, NetworkSystem)
        bounds = {*NetworkHooks.of(system.network).bounds()}
        phrases = (phrase for phrase in system.assumed_phrases() if phrase not in bounds)
        return Fact("assumes", "; ".join(phrases))

    @property
    def is_worth_checking(self) -> bool:
        """Whether to suggest `check_command`. False if a random run was timed or had raised bounds.

        `check` advances time tick by tick, so it seldom gets as far as a timed run. It also models
        clocks differently.
        """
        system = self.result.system
        assert isinstance(system, NetworkSystem)
        return self.seed is None or (system.network.latency is None and not self.excess)

    def check_command(self) -> list[str]:
        target = self.result.system.trace_files.required_target
        return ["roamcheck", "check", str(target), *self.check_options]

    def to_json(self, files: FindingFiles) -> dict[str, Any]:
        return super().to_json(files) | {
            "found_nodes": self.found_size,
            "nodes": len(self.graph),
            "moves": self.moves,
            "graph": self.graph,
            "check": self.check_command(),
        }


def moves_of(trace: Trace | None) -> list[str]:
    """Return the action of each step that the environment takes."""
    steps = () if trace is None else (each for each in trace.steps if not is_tick(each.step))
    moves = (each for each in steps if each.step.kind is not StepKind.PROTOCOL)
    names = (move_name(s) for s in moves if s.action != RENEW and AT_REST not in s.step.arguments)
    return [*filter(None, names)]


def move_name(step: TraceStep) -> str | None:
    """Return a move's kind. A "walk" that only joins or only leaves is a link-up or link-down."""
    ends = step.arguments.keys() & {"leaves", "joins"}
    if step.action != "walk" or len(ends) != 1:
        return step.presenter.move_kind(step)
    return "link-up" if "joins" in ends else "link-down"


def cause_of(failure: Failure, moves: list[str]) -> Cause:
    """Return the failure's cause: the property or exception, and the kinds of move in the trace."""
    _, subject = failure.kind()
    kinds = sorted(set(moves))
    key = safe_stem("+".join([subject, *kinds]))
    if not kinds:
        return Cause(key, subject + WITHOUT_MOVES)
    return Cause(key, f"{subject} after {' and '.join(kinds)}")


def check_options(hunt: NetworkHunt, graph: Graph, name: str, moves: int) -> tuple[str, ...]:
    """Return the options of a `check` for this failure, lowering `at_most` to `moves` for speed."""
    system = hunt.system(graph)
    with suppress(RoamcheckError):  # the function may have no such parameter
        fewer = replace(hunt, params={**hunt.params, MOVE_LIMIT: moves}).system(graph)
        if fewer.network.at_most == moves < system.network.at_most:
            system = fewer
    if not hunt.takes_graph:
        return setting_options(hunt, system.params, display_name(name, system))
    # JSON's double quotes need no escapes in a shell. Non-ASCII text stays unescaped, since `--set`
    # parses Python, which would read JSON's escape of an emoji as two other characters.
    params = {**system.params, GRAPH: json.dumps(graph, separators=(",", ":"), ensure_ascii=False)}
    if IS_WINDOWS:  # before 7.3, PowerShell drops the double quotes within an argument
        params[GRAPH] = repr(graph)
    return setting_options(hunt, params, display_name(name, system))


def setting_options(hunt: NetworkHunt, params: Mapping[str, str], name: str) -> tuple[str, ...]:
    options = [word for key, text in params.items() for word in ("--set", f"{key}={text}")]
    for key, value in hunt.overrides.items():
        options += [f"--{key}", str(value)]
    return *options, "--property", name, "--first"


def generalized(failure: Failure) -> Failure:
    """Return the failure with its message reduced to the property's name or the exception's type.

    A user's message names nodes and values, so no two failures would otherwise count as one kind.
    The trace gets the full message when it is replayed.
    """
    name, conjunct = failure.kind()
    kind = conjunct.partition(":")[0] if name == NO_EXCEPTION else name
    return replace(failure, violation=Violation(kind))
