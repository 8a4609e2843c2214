"""Render a trace as a page, as a chart alone, or for ShiViz."""

from __future__ import annotations

import webbrowser
from collections.abc import Sequence
from pathlib import Path

from roamcheck.checker.files import read_text, write_text
from roamcheck.checker.pubsub.presenter.trace import PubSubPresenter
from roamcheck.checker.traces.presenter import NodePresenter
from roamcheck.checker.traces.trace import Trace, TraceStep

from . import network_view, page, pubsub_view, shiviz
from .view import Picture

# Each presenter has a graphical counterpart: a picture, and the commands that reproduce a trace.
PICTURES = {NodePresenter: network_view.picture, PubSubPresenter: pubsub_view.picture}
COMMANDS = {NodePresenter: network_view.commands, PubSubPresenter: pubsub_view.commands}


def picture_of(trace: Trace, ahead: Sequence[TraceStep] | None = None) -> Picture:
    """Return what a page shows of a trace, and of the steps that may follow it."""
    with trace.system.imports():
        return PICTURES[type(trace.system.presenter)](trace, ahead)


def render(trace: Trace, form: str, path: Path) -> str:
    """Return the trace, which is stored at `path`, as "html", "svg" or "shiviz"."""
    picture = picture_of(trace)
    if form == "svg":
        return page.svg(picture)
    if form == "shiviz":
        return shiviz.log(picture)
    commands = COMMANDS[type(trace.system.presenter)](trace, path.name)
    return page.of_trace(picture, path.name, read_text(str(path)), commands)


def open_page(trace: Trace, path: Path) -> Path:
    """Write the page beside the trace file, open it in the browser, and return its path."""
    page_path = path.with_suffix(".html")
    write_text(page_path, render(trace, "html", path))
    webbrowser.open(page_path.resolve().as_uri())
    return page_path
