"""The part of the `prove` command that proves a user's own model free of routing loops."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

from roamcheck.app.cli.options.common import parse_assignments
from roamcheck.app.cli.reporter import Reporter, trace_stem
from roamcheck.app.cli.terminal import report
from roamcheck.app.cli.terminal.next_steps import given_words, replay_command
from roamcheck.app.proving import ProofResult, prove_target
from roamcheck.checker.core.loading.factories import as_params, builds_network, is_candidate
from roamcheck.checker.core.loading.projects import FILE_TARGET, model_errors
from roamcheck.checker.core.networks.loading import locate
from roamcheck.checker.core.system import System
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.hunts.networks.search import GraphResult
from roamcheck.checker.loader import is_variant
from roamcheck.checker.papers.variants.variant import Variant
from roamcheck.checker.support.output import HandlerOutput
from roamcheck.checker.support.text import shell_command
from roamcheck.checker.targets import takes_params
from roamcheck.checker.verdicts.ending import Command
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.gate import Gate


def is_model(target: str) -> bool:
    """Return whether `target` names a user's model, not a bundled protocol or a variant of one.

    A file that defines both a model and a `Variant` counts as the variant.
    """
    if not FILE_TARGET.fullmatch(target):
        return takes_params(target)
    if is_variant(target):
        return False
    project, file, name = locate(target)
    with model_errors(file), HandlerOutput().diverted():  # hide prints; a later import shows them
        module = project.import_model()
    members = vars(module)
    if name in members:
        return not isinstance(members[name], Variant)
    if any(isinstance(value, Variant) for value in members.values()):
        return False
    return any(is_candidate(value, module) or builds_network(value) for value in members.values())


def prove_models(
    reporter: Reporter,
    models: Sequence[str],
    given: Sequence[str],
    *,
    peers: int | None,
    graph: str | None,
    gate: Gate,
) -> ExitCode:
    params = as_params(parse_assignments(given, "--set"))

    def prove_one(model: str, _: Sequence[str]) -> ExitCode:
        with reporter.model_output(), report.status() as show:
            proof = prove_target(model, params, peers, show, graph)
        result = ProofResult(proof, "--peers ", not gate.accepts_all, gate.accept)
        traces = result.traces
        paths = {name: path for name in traces if (path := save(reporter, name, traces[name]))}
        reporter.lines.add({**result.to_json(paths), "file": model})
        if not reporter.lines.quiet:
            print_evidence(reporter, result)
            commands = [*next_commands(model, result, paths)]
            reporter.conclude(result.ending().adding(commands=commands))
        return result.exit_code

    return reporter.for_each(models, given, prove_one)


def save(reporter: Reporter, name: str, trace: Trace) -> Path | None:
    stem = trace_stem(trace, name, name_world=False)
    return reporter.folder.save(trace, stem) if reporter.folder is not None and stem else None


def print_evidence(reporter: Reporter, result: ProofResult) -> None:
    if not result.ok or report.is_verbose():
        for name, found in result.evidence().items():
            reporter.print_trace(name, found[name])
    if explanation := result.explanation(report.is_verbose()):
        report.say(f"\n{explanation}")


def next_commands(model: str, result: ProofResult, paths: dict[str, Path]) -> Iterator[Command]:
    for name, found in result.evidence().items():
        if name in paths:
            system = found.traces[name].system
            assert isinstance(system, System)
            yield replay_command(paths[name], system)
        finding = found.finding(name) if isinstance(found, GraphResult) else None
        if finding is not None and finding.is_worth_checking:
            yield Command(shell_command(*finding.check_command()), "to check its graph")
    if not result.evidence():
        purpose = (
            "to test it on sampled networks too" if result.ok else "to look for a real failure"
        )
        yield Command.of("hunt", model, *given_words("given", "graph"), purpose=purpose)
