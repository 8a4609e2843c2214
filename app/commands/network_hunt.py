"""Save and print what a hunt of a user's network finds."""

from __future__ import annotations

from collections.abc import Sequence

from roamcheck.app import report
from roamcheck.app.results import trace_stem
from roamcheck.checker.core.support.text import shell_command
from roamcheck.checker.core.traces.stored.folder import TraceFolder
from roamcheck.checker.core.verdicts.ending import Command
from roamcheck.checker.hunts.interface import FindingFiles
from roamcheck.checker.hunts.networks.coverage.graph_use import built_links
from roamcheck.checker.hunts.networks.findings import GraphFinding
from roamcheck.checker.hunts.networks.system import GraphSystem
from roamcheck.checker.questions.samples import GraphHunt

from .hunt_output import FindingOutput


class GraphOutput(FindingOutput[GraphFinding]):
    def save(self, finding: GraphFinding, folder: TraceFolder) -> FindingFiles:
        trace = finding.trace
        stem = trace and trace_stem(trace, finding.name, name_world=False)
        return FindingFiles(trace=folder.save(trace, stem) if trace and stem else None)

    def print_causes(self, findings: Sequence[GraphFinding]) -> None:
        for number, finding in enumerate(findings, 1):
            report.prose(f"\ncause {number}: {finding.cause_sentence()}")
            report.prose(f"  {finding.origin()}")
            links = built_links(finding.result.system, finding.graph)
            report.prose(f"  links at the start: {links}")
            for line in finding.other_violation_lines():
                report.prose(line)
            if (path := self.saved(finding).trace) is not None:
                report.say(f"  {path}")

    def checks_of(self, finding: GraphFinding) -> list[Command]:
        if not finding.is_worth_checking:
            return []
        subject = "scope" if finding.seed is None else "graph"
        return [Command(shell_command(*finding.check_command()), f"to check its {subject}")]


def wider_hunts(question: GraphHunt, system: GraphSystem) -> list[Command]:
    if not system.wider_settings:
        return []
    hunt = system.hunt
    command = ["hunt", str(question.target)]
    if question.graph is None:
        command += ["--nodes", f"{hunt.nodes[0]}-{hunt.nodes[-1]}"]
    else:
        command += ["--graph", str(question.graph)]
    for name, value in {**system.params, **system.wider_settings}.items():
        command += ["--set", f"{name}={value}"]
    for name, value in hunt.overrides.items():
        command += [f"--{name}", str(value)]
    for name in hunt.selected:
        command += ["--property", system.label(name)]
    return [Command.of(*command, purpose="to hunt with those bounds")]
