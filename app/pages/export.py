"""Render a trace as a page, as a chart alone, or for ShiViz."""

from __future__ import annotations

import webbrowser
from collections.abc import Sequence
from pathlib import Path

from roamcheck.checker.pubsub.presenter.trace import PubSubPresenter
from roamcheck.checker.storage.files import read_text, write_text
from roamcheck.checker.traces.presenter import NodePresenter
from roamcheck.checker.traces.trace import Trace, TraceStep

from . import network_view, page, pubsub_view, shiviz
from .view import TraceView

# By presenter: how to build a trace's view, and the commands that reproduce the trace.
VIEW_BUILDERS = {NodePresenter: network_view.build_view, PubSubPresenter: pubsub_view.build_view}
COMMANDS = {NodePresenter: network_view.commands, PubSubPresenter: pubsub_view.commands}


def view_of(trace: Trace, next_steps: Sequence[TraceStep] | None = None) -> TraceView:
    """Return what a page shows of a trace, and of the steps that may follow it."""
    with trace.system.imports():
        return VIEW_BUILDERS[type(trace.system.presenter)](trace, next_steps)


def render(trace: Trace, form: str, path: Path) -> str:
    """Return the trace, which is stored at `path`, as "html", "svg" or "shiviz"."""
    view = view_of(trace)
    if form == "svg":
        return page.svg(view)
    if form == "shiviz":
        return shiviz.log(view)
    commands = COMMANDS[type(trace.system.presenter)](trace, path.name)
    return page.render_trace(view, path.name, read_text(str(path)), commands)


def open_page(trace: Trace, path: Path) -> Path:
    """Write the page beside the trace file, open it in the browser, and return its path."""
    page_path = path.with_suffix(".html")
    write_text(page_path, render(trace, "html", path))
    webbrowser.open(page_path.resolve().as_uri())
    return page_path
