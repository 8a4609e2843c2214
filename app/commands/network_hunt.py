"""`search MODEL --nodes`: hunt a user's network, and save and print what is found."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from roamcheck.app import report
from roamcheck.app.options import given_options, load_options
from roamcheck.app.results import Reporter, replay_options, trace_stem, wrap_command
from roamcheck.app.sampling_options import SearchOptions
from roamcheck.checker.core.results.out_of_time import in_time
from roamcheck.checker.core.support.time_limit import TimeLimit
from roamcheck.checker.core.traces.stored.folder import TraceFolder
from roamcheck.checker.core.verdicts.exit_code import ExitCode
from roamcheck.checker.explorer.sampling.sampler import SamplingProgress
from roamcheck.checker.hunts.interface import FindingFiles
from roamcheck.checker.hunts.networks.findings import GraphFinding
from roamcheck.checker.hunts.networks.hunt import link_list
from roamcheck.checker.hunts.networks.search import GraphSearch
from roamcheck.checker.hunts.networks.system import load_network_hunt

from .hunt_output import FindingOutput, search_options


def hunt_network(
    reporter: Reporter,
    options: SearchOptions,
    progress_text: Callable[[str, SamplingProgress], str],
    target: str,
    params: Sequence[str],
) -> ExitCode:
    """Hunt one target, report the result, and return its exit code."""
    limit = TimeLimit(options["seconds"], only_if_stalled=True)
    with report.redirect_model_output():
        load = partial(
            load_network_hunt,
            target,
            nodes=options["nodes"],
            properties=options["properties"],
            strategy=options["strategy"],
            max_steps=options["steps"] if given_options(["steps"]) else None,
            **load_options(options, params),
        )
        system = limit.run(load)
    output = GraphOutput(reporter, stops_at_first=options["first"])
    with reporter.model_output(), report.status() as show:
        search = partial(
            GraphSearch,
            system,
            **search_options(options, limit),
            progress=lambda progress: show(progress_text(system.name, progress)),
            on_finding=output.announce,
        )
        result = in_time(limit, lambda: search().run())
    output.finish(result)
    return result.exit_code


class GraphOutput(FindingOutput[GraphFinding]):
    def save(self, finding: GraphFinding, folder: TraceFolder) -> FindingFiles:
        trace = finding.trace
        stem = trace and trace_stem(trace, finding.name, name_world=False)
        return FindingFiles(trace=folder.save(trace, stem) if trace and stem else None)

    def print_causes(self, findings: Sequence[GraphFinding]) -> None:
        for number, finding in enumerate(findings, 1):
            report.prose(f"\ncause {number}: {finding.cause.text}")
            report.prose(f"  {finding.origin()}")
            report.prose(f"  links at the start: {link_list(finding.graph)}")
            if others := finding.also_violates:
                report.prose(f"  also violates {', '.join(others)}")
            if (path := self.saved(finding).trace) is not None:
                report.say(f"  {path}")

    def print_commands(self, finding: GraphFinding) -> None:
        if (path := self.saved(finding).trace) is not None:
            command = ["roamcheck", "replay", str(path), *replay_options(finding.result.system)]
            report.say("to replay it:\n" + wrap_command(command))
        report.say("to check its graph:\n" + wrap_command(finding.check_command()))
