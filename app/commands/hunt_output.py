"""What is saved and printed in either kind of hunt."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Generic

from roamcheck.app import report
from roamcheck.app.options import refuse
from roamcheck.app.results import Reporter, SavedTrace, save_traces
from roamcheck.checker.core.storage.files import FileError
from roamcheck.checker.core.traces.stored.folder import TraceFolder
from roamcheck.checker.hunts.interface import F, FindingFiles
from roamcheck.checker.hunts.result import SeedResult


class FindingOutput(ABC, Generic[F]):
    """Saves each finding as soon as it is confirmed, so that even a killed hunt loses none."""

    def __init__(
        self,
        reporter: Reporter,
        stops_at_first: bool,
        activity: str = "hunting",
    ) -> None:
        self.activity = activity
        self.reporter = reporter
        self.stops_at_first = stops_at_first
        self.files: dict[F, FindingFiles] = {}

    def announce(self, finding: F) -> None:
        files = self.saved(finding)
        path = files.scenario or files.trace
        if self.stops_at_first:  # the result follows at once
            return
        verdict, _, _ = finding.outcome.cells()
        where = "" if path is None else f"; {path}"
        report.remark(f"{finding.name}: {verdict} with {finding.source()}{where}")
        if len(self.files) == 1:
            report.remark(f"still {self.activity} (Ctrl-C stops; --first stops at a violation)")

    def saved(self, finding: F) -> FindingFiles:
        """Return the finding's files, which the first call writes."""
        if finding not in self.files:
            folder = self.reporter.folder
            try:
                self.files[finding] = (
                    FindingFiles() if folder is None else self.save(finding, folder)
                )
            except FileError as error:
                self.files[finding] = FindingFiles()
                self.reporter.codes.append(refuse(error))
        return self.files[finding]

    def trace_file(self, result: SeedResult[F], name: str) -> Path | None:
        """Return the file of a property's trace. A trace names only one property."""
        finding = result.finding(name)
        if finding is None:
            return None
        path = self.saved(finding).trace
        if path is None or finding.name == name:
            return path
        trace = result[name].trace
        folder = self.reporter.folder
        if trace is None or folder is None:
            return None
        try:
            return folder.save(trace, f"{path.stem}.{name}")
        except FileError as error:
            self.reporter.codes.append(refuse(error))
            return None

    def finish(self, result: SeedResult[F]) -> None:
        reporter = self.reporter
        paths = {name: path for name in result if (path := self.trace_file(result, name))}
        goals = {name: result[name] for name in result.traces if result[name].ok}
        try:  # witnesses and the traces of warnings have no finding
            paths |= save_traces(replace(result, properties=goals), reporter.folder)
        except FileError as error:
            reporter.codes.append(refuse(error))
        findings = [finding.to_json(self.saved(finding)) for finding in result.findings]
        reporter.emit(result, paths, {"findings": findings})
        if not reporter.lines.quiet:
            self.print_result(result, paths)
        for finding in result.findings:  # for `--pages` and `--open`
            if finding.trace is not None and (saved := self.saved(finding).trace):
                reporter.saved.append(SavedTrace(finding.priority(), saved, finding.trace))

    def print_result(self, result: SeedResult[F], paths: dict[str, Path]) -> None:
        reporter = self.reporter
        reporter.print_result(result, paths)
        self.print_causes(result.findings)
        traced = [finding for finding in result.findings if finding.trace is not None]
        for finding in {"all": traced, "shortest": traced[:1], "none": []}[reporter.tell]:
            reporter.print_trace(finding.name, finding.outcome)
            self.print_commands(finding)

    @abstractmethod
    def save(self, finding: F, folder: TraceFolder) -> FindingFiles:
        """Write the finding's files. Raises FileError."""

    @abstractmethod
    def print_causes(self, findings: Sequence[F]) -> None: ...

    @abstractmethod
    def print_commands(self, finding: F) -> None: ...
