"""`check --pages` and `check --open`: show the saved traces as pages."""

from __future__ import annotations

from roamcheck.app import report
from roamcheck.app.options import refuse, warn_unused
from roamcheck.app.results import Reporter
from roamcheck.checker.core.storage.files import FileError
from roamcheck.checker.core.verdicts.verdict import ExitCode


def write_pages(reporter: Reporter) -> ExitCode:
    """Write the page of each saved trace. Return the exit code for a failure to do so, or 0."""
    from roamcheck.app.pages.export import write_page

    if reporter.folder is None:
        warn_unused(["pages"], "while no traces are saved; add --traces DIR")
    for _, path, trace in reporter.saved:
        try:
            with reporter.model_output():
                page = write_page(trace, path)
        except FileError as error:
            return refuse(error)
        report.warn(f"note: wrote {page}")
    return ExitCode.HOLDS


def open_printed_trace(reporter: Reporter) -> None:
    """Open the most relevant saved trace, which the terminal also shows, in the browser."""
    from .replay import open_page

    if not reporter.saved:
        report.warn("note: --open: there is no counterexample file to open")
        return
    _, path, trace = min(reporter.saved, key=lambda saved: saved.priority)
    open_page(trace, path)
