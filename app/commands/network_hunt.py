"""Save and print what a hunt of a user's network finds."""

from __future__ import annotations

from collections.abc import Sequence

from roamcheck.app import report
from roamcheck.app.results import replay_options, trace_stem, wrap_command
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.traces.stored.folder import TraceFolder
from roamcheck.checker.hunts.interface import FindingFiles
from roamcheck.checker.hunts.networks.findings import GraphFinding
from roamcheck.checker.hunts.networks.graph_use import built_graph
from roamcheck.checker.hunts.networks.hunt import link_list

from .hunt_output import FindingOutput


def print_links(finding: GraphFinding) -> None:
    """Print the links that ran. A function may build others than those of its graph."""
    system = finding.result.system
    assert isinstance(system, NetworkSystem)
    built = built_graph(system.network)
    if system.network.links is not None or built == finding.graph:
        report.prose(f"  links at the start: {link_list(built)}")
        return
    report.prose(f"  links at the start: {', '.join(built)}, each with all others")
    if finding.graph.keys() <= built.keys():  # its nodes may have been told their neighbours
        report.prose(f"  its function was given: {link_list(finding.graph)}")


class GraphOutput(FindingOutput[GraphFinding]):
    def save(self, finding: GraphFinding, folder: TraceFolder) -> FindingFiles:
        trace = finding.trace
        stem = trace and trace_stem(trace, finding.name, name_world=False)
        return FindingFiles(trace=folder.save(trace, stem) if trace and stem else None)

    def print_causes(self, findings: Sequence[GraphFinding]) -> None:
        for number, finding in enumerate(findings, 1):
            report.prose(f"\ncause {number}: {finding.cause.text}")
            report.prose(f"  {finding.origin()}")
            print_links(finding)
            if others := finding.also_violates:
                report.prose(f"  also violates {', '.join(others)}")
            if (path := self.saved(finding).trace) is not None:
                report.say(f"  {path}")

    def print_commands(self, finding: GraphFinding) -> None:
        if (path := self.saved(finding).trace) is not None:
            command = ["roamcheck", "replay", str(path), *replay_options(finding.result.system)]
            report.say("to replay it:\n" + wrap_command(command))
        report.say("to check its graph:\n" + wrap_command(finding.check_command()))
