"""Save and print the failures that `roamcheck hunt` finds in random runs of a user's model."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from roamcheck.app.cli.reporter import trace_stem
from roamcheck.app.cli.terminal import report
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.counterexamples.traces.stored.folder import TraceFolder
from roamcheck.checker.families.findings import FindingFiles
from roamcheck.checker.families.networks.findings import GraphFinding
from roamcheck.checker.families.networks.graph_use import built_links
from roamcheck.checker.hunts.networks.system import GraphSystem
from roamcheck.checker.questions.samples import GraphHunt
from roamcheck.checker.support.output import output_hidden
from roamcheck.checker.support.text import shell_command
from roamcheck.checker.verdicts.ending import Command
from roamcheck.nodes.errors import ModelError, UsageError
lazy from roamcheck.checker.scopes.networks.system import load_graph_scopes
lazy from roamcheck.checker.scopes.verdict import ListsScopes

from .hunt_output import FindingOutput

SMALL_SCOPE = 3  # The fewest nodes that can form a relay or a cycle.


class GraphOutput(FindingOutput[GraphFinding]):
    def save(self, finding: GraphFinding, folder: TraceFolder) -> FindingFiles:
        trace = finding.trace
        stem = trace and trace_stem(trace, finding.name, name_world=False)
        return FindingFiles(trace=folder.save(trace, stem) if trace and stem else None)

    def print_causes(self, findings: Sequence[GraphFinding]) -> None:
        for number, finding in enumerate(findings, 1):
            report.prose(f"\ncause {number}: {finding.cause_sentence()}")
            report.prose(f"  {finding.origin()}")
            if finding.takes_graph:
                links = built_links(finding.result.system, finding.graph)
                report.prose(f"  links at the start: {links}")
            for line in finding.other_violation_lines():
                report.prose(line)
            if (path := self.saved(finding).trace) is not None:
                report.say(f"  {path}")

    def checks_of(self, finding: GraphFinding) -> list[Command]:
        if not finding.is_worth_checking:
            return []
        subject = "scope" if finding.seed is None else "graph" if finding.takes_graph else "network"
        return [Command(shell_command(*finding.check_command()), f"to check its {subject}")]


def wider_hunts(question: GraphHunt, system: GraphSystem) -> list[Command]:
    if not system.wider_settings:
        return []
    hunt = system.hunt
    command = ["hunt", str(question.target)]
    if question.graph is not None:
        command += ["--graph", str(question.graph)]
    elif hunt.takes_graph:
        command += ["--nodes", f"{hunt.nodes[0]}-{hunt.nodes[-1]}"]
    command += hunt_flags(system, system.wider_settings)
    return [Command.of(*command, purpose="to hunt with those bounds")]


def small_scope(question: GraphHunt, system: GraphSystem, result: Result) -> list[Command]:
    """Return a command that checks every graph of SMALL_SCOPE nodes, or [] if none applies.

    An exhaustive check finds the rare orders of steps that random runs miss.
    """
    if system.hunt.topology is not None or SMALL_SCOPE not in system.hunt.nodes:
        return []
    if isinstance(result, ListsScopes):  # the hunt has already checked small graphs
        return []
    try:  # a check refuses some models that a hunt takes, such as programs
        with output_hidden():
            keywords = question.load_keywords()
            load_graph_scopes(
                question.target, nodes=SMALL_SCOPE, properties=question.selected, **keywords
            )
    except ModelError, UsageError:
        return []
    words = ["check", str(question.target), "--nodes", str(SMALL_SCOPE), *hunt_flags(system, {})]
    words += ["--first", "--seconds", "60"]  # the state space may be infinite
    return [Command.of(*words, purpose=f"to try every order of steps on {SMALL_SCOPE} nodes")]


def hunt_flags(system: GraphSystem, settings: Mapping[str, object]) -> list[str]:
    """Return the options for the hunt's model and properties, plus `settings` as `--set`."""
    words = []
    for name, value in {**system.params, **settings}.items():
        words += ["--set", f"{name}={value}"]
    for name, value in system.hunt.overrides.items():
        words += [f"--{name}", str(value)]
    for name in system.hunt.selected:
        words += ["--property", system.label(name)]
    return words
