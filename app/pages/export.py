"""Export a trace as an HTML page, as an SVG sequence chart, or as a log for the ShiViz viewer."""

from __future__ import annotations

import webbrowser
from collections.abc import Sequence
from pathlib import Path

from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.papers.presenter.trace import PubSubPresenter
from roamcheck.checker.support.storage.files import read_text
from roamcheck.checker.support.storage.generated import numbered, write_generated
from roamcheck.checker.support.storage.outputs import PAGE, may_replace
from roamcheck.pubsub.wording import StoryPresenter

from . import page, shiviz
from .builder import PagePresenter, build_view
from .network_presenter import NetworkPagePresenter
from .pubsub_presenter import PubSubPagePresenter
from .story_presenter import StoryPagePresenter
from .view import TraceView


def page_presenter(trace: Trace) -> PagePresenter:
    if isinstance(trace.system.presenter, PubSubPresenter):
        return PubSubPagePresenter(trace)
    if isinstance(trace.system.presenter, StoryPresenter):
        return StoryPagePresenter(trace)
    return NetworkPagePresenter(trace)


def view_of(trace: Trace, next_steps: Sequence[TraceStep] | None = None) -> TraceView:
    """Return what a page shows of a trace, and of the steps that may follow it."""
    with trace.system.imports():
        return build_view(page_presenter(trace), next_steps)


def render(trace: Trace, form: str, path: Path) -> str:
    """Return the trace, which is stored at `path`, as "html", "svg" or "shiviz"."""
    view = view_of(trace)
    if form == "svg":
        return page.svg(view)
    if form == "shiviz":
        return shiviz.log(view)
    commands = page_presenter(trace).commands(path.name)
    return page.render_trace(view, path.name, read_text(str(path)), commands)


def write_page(trace: Trace, path: Path) -> Path:
    """Write the page beside the trace file, and return its path. Raises FileError."""
    page_path = next(
        each for each in numbered(path.with_suffix(".html")) if may_replace(each, PAGE)
    )
    write_generated(page_path, render(trace, "html", path))
    return page_path


def open_page(trace: Trace, path: Path) -> Path:
    """Write the page beside the trace file, open it in the browser, and return its path."""
    page_path = write_page(trace, path)
    webbrowser.open(page_path.resolve().as_uri())
    return page_path
