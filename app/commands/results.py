"""What `check` and `search` share: go through the targets, save traces, and print the results."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from roamcheck.app import report
from roamcheck.app.options import refuse, refuse_target, warn_unused
from roamcheck.checker.exit_code import ExitCode, worst
from roamcheck.checker.failures import NO_EXCEPTION
from roamcheck.checker.files import FileError, require_writable_folder
from roamcheck.checker.loader import takes_params
from roamcheck.checker.result import COLUMNS, Result
from roamcheck.checker.traces.folder import TraceFolder
from roamcheck.spec.errors import RoamcheckError

DEFAULT_FOLDER = "roamcheck-traces"
TRACES_SHOWN = {"none": 0, "shortest": 1, "all": None}


class Reporter:
    """The output of one command: JSON lines, trace files and text."""

    def __init__(self, json_to: str | None, traces: str | None, tell: str) -> None:
        self.lines, self.tell = report.JsonLines(json_to), tell
        self.folder: TraceFolder | None = None
        self.codes: list[ExitCode] = []
        self.has_printed = False
        if self.lines.quiet and tell != "none":
            warn_unused(["tell"], "with --json -")
        if traces is None and self.lines.quiet:
            return
        try:
            require_writable_folder(Path(traces or DEFAULT_FOLDER))
            self.folder = TraceFolder(Path(traces or DEFAULT_FOLDER))
        except FileError as error:
            if traces is not None:
                raise
            report.warn(f"warning: {error}; no traces are written")

    def for_each(
        self,
        targets: Sequence[str],
        params: Sequence[str],
        run: Callable[[str, Sequence[str]], ExitCode],
    ) -> ExitCode:
        """Call `run` with each target and its `--set` values, and return the worst exit code.

        A bad target is reported, and the others still run.
        """
        for target in targets:
            is_skipped = params and not takes_params(target) and any(map(takes_params, targets))
            if is_skipped:
                report.warn(f"warning: --set has no effect on the scenario {target}")
            try:
                self.codes.append(run(target, () if is_skipped else params))
            except RoamcheckError as error:
                self.codes.append(refuse_target(target, error, self.lines))
            if ExitCode.INTERRUPTED in self.codes:
                report.warn("interrupted; the results are partial")
                break
        self.lines.close()
        return worst(self.codes)

    def record(
        self, result: Result, extra: Mapping[str, Any] | None = None, name_world: bool = False
    ) -> dict[str, Path]:
        """Save the traces, emit the JSON and the warnings, and return the traces' paths."""
        system, paths = result.system, {}
        try:
            paths = save_traces(result, self.folder, f"{system.world}." * name_world)
        except FileError as error:
            self.codes.append(refuse(error))
        self.lines.add({**result.to_json(paths), **(extra or {})})
        for disagreement in result.disagreements:
            report.warn(f"error: {system.name}: {disagreement}")
        where = f"{system.name}: in the {system.world} world" if name_world else system.name
        for warning in result.warnings:
            report.warn(f"warning: {where}: {warning}")
        return paths

    def print_heading(self, lines: Iterable[str]) -> None:
        if self.has_printed:
            report.say("")
        self.has_printed = True
        report.paragraphs(lines)

    def print_result(self, result: Result, paths: Mapping[str, Path]) -> None:
        self.print_heading(result.system.heading())
        report.property_table(COLUMNS, result.rows(), [paths.get(name) for name in result])
        report.paragraphs(result.footer())

    def print_worlds(self, real: Result, ideal: Result, paths: Mapping[str, Path]) -> None:
        """Print the verdicts in the two worlds side by side."""
        self.print_heading(dict.fromkeys([*real.system.heading(), *ideal.system.heading()]))
        names, rows = [*dict.fromkeys([*real, *ideal])] if real.model else [], []
        for name in names:
            verdicts = [" ".join(result[name].cells()[:2]).rstrip() for result in (real, ideal)]
            remark = "holds only in the ideal world; " * (real[name].failed and ideal[name].ok)
            rows.append((real.system.label(name), *verdicts, remark + real[name].cells()[2]))
        columns = ("property", "real", "ideal", "details (real)")
        report.property_table(columns, rows, [paths.get(name) for name in names])
        for result in (real, ideal):
            report.paragraphs(f"{result.system.world}: {line}" for line in result.footer())

    def print_traces(self, result: Result) -> None:
        """Print the most relevant trace, or all of them. An exception comes first."""
        traces = result.traces

        def priority(name: str) -> tuple[int, ...]:
            prop = result[name]
            return name != NO_EXCEPTION, prop.ok, not prop.required, traces[name].length

        for name in sorted(traces, key=priority)[: TRACES_SHOWN[self.tell]]:
            report.say(f"\n{name}: {result[name].caption()}\n{traces[name]}")


def save_traces(result: Result, folder: TraceFolder | None, infix: str = "") -> dict[str, Path]:
    """Save the result's traces, and return their paths by property."""
    stem = result.system.trace_stem
    if folder is None or stem is None:
        return {}
    return {name: folder.save(t, f"{stem}.{infix}{name}") for name, t in result.traces.items()}
