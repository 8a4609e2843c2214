"""Render the violations that a sweep found, for its HTML report.

Each cause is shown with its shortest trace and the pseudocode that it runs.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory

from roamcheck.app.pages import page
from roamcheck.app.pages.export import view_of
from roamcheck.app.pages.view import TraceView
from roamcheck.checker import recordings
from roamcheck.checker.counterexamples.traces.stored.listing import unexecuted_text
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.papers.coverage.instrumentation import source, tags
from roamcheck.checker.papers.coverage.line_tags import (
    Lines,
    describe,
    parse_citations,
)
from roamcheck.checker.support.html import escape, prose
from roamcheck.checker.support.storage.writing import write_file
from roamcheck.checker.support.text import format_ranges, plural
from roamcheck.checker.sweeps.report.summaries.places import UNKNOWN_FILE
from roamcheck.checker.sweeps.report.summary import trace_name
from roamcheck.checker.sweeps.report.wording import overview
from roamcheck.checker.sweeps.report.wording.overview import Row
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.spec.properties import PROPERTIES
from roamcheck.spec.protocols import ALGORITHMS, KNOWN_PROTOCOLS

from .topology import start_strip, topology_strip

# These keep the page small. The first cause of each protocol and property is always drawn.
MAX_DRAWN_CAUSES = 300
MAX_DRAWN_CHARACTERS = 2_000_000
MAX_LISTED_CAUSES = 1_000


@dataclass
class Traces:
    """The stored traces of a report. Drawing one replays it, so hundreds take a while."""

    texts: Mapping[str, str]  # the content of each trace file, by `trace_name`
    model: str | None = None  # the user's model file; its traces cannot be drawn without it
    on_progress: Callable[[str], None] = lambda _: None
    # In a sweep of several models, maps each `stored_target` to the file that the user names.
    targets: Mapping[str, str] = field(default_factory=dict)
    drawn: int = 0
    obstacles: list[str] = field(default_factory=list)  # why traces were not replayed

    def draw(self, cause: Row) -> tuple[str, str]:
        self.drawn += 1
        self.on_progress(f"drawing trace {self.drawn:,}")
        text = self.texts[trace_name(dict(cause))]
        return drawing(cause, text, self.model_of(cause), self.obstacles)

    def listing(self, cause: Row, text: str) -> str:
        """Return the HTML of the trace `text`, which has this cause, as `replay` prints it."""
        whole = partial(Trace.text, is_whole=True)
        printed, remark = replayed(cause, text, self.model_of(cause), self.obstacles, whole)
        return listed_steps(text, printed, remark)

    def model_of(self, cause: Row) -> str | None:
        return self.targets.get(stored_target(cause), self.model)


def stored_target(row: Row) -> str:
    """Return the variant or model that a row is about, as the sweep was given it."""
    return row.get("variant") or row.get("place") or ""


def render_causes(causes: Sequence[Row], traces: Traces) -> str:
    """Return the causes, grouped by protocol and property."""
    groups: dict[tuple[str, str], list[str]] = {}
    size = 0
    ranked = overview.varied_first(causes)
    for number, cause in enumerate(ranked[:MAX_LISTED_CAUSES]):
        items = groups.setdefault((cause.get("protocol", ""), cause["property"]), [])
        if not items or (number < MAX_DRAWN_CAUSES and size < MAX_DRAWN_CHARACTERS):
            items.append(drawn_cause(cause, traces, is_open=number == 0))
        else:
            items.append(listed_cause(cause))
        size += len(items[-1])
    parts = []
    for (protocol, name), (first, *others) in groups.items():
        title = f"{protocol} violates {name}" if protocol else f"{name} is violated"
        meaning = PROPERTIES[name].description if protocol and name in PROPERTIES else ""
        parts.append(f"<h3>{escape(title)}</h3>")
        if meaning:
            parts.append(f'<p class="over">The property: {prose(meaning)}.</p>')
        parts.append(first)
        if others:
            label = plural(len(others), "more cause")
            parts.append(
                f'<details class="more"><summary>{label}</summary>{"".join(others)}</details>'
            )
    if len(causes) > MAX_LISTED_CAUSES:
        parts.append(f"<p>And {len(causes) - MAX_LISTED_CAUSES:,} more; --json has all.</p>")
    return "".join(parts)


def extent(cause: Row) -> str:
    """Return a text that says how often a cause occurs, and where its shortest trace was found."""
    if "scenario" in cause:
        settings = (overview.setting_text(name, cause[name]) for name in ("radio", "readings"))
        where = f"in {cause['scenario']} ({', '.join(settings)})"
    else:
        where = f"with {overview.combination_name(cause)}"
    count = plural(cause["questions"], "configuration")
    if cause["questions"] > 1:
        count += ", whose traces may differ from this example"
    return f"In {count}. Shortest trace: {plural(cause['length'], 'step')} {where}."


def replay_hint(cause: Row) -> str:
    if cause["trace"] is None:
        return ""
    return f"<code>{escape(overview.replay_command(cause))}</code>"


def failure_text(cause: Row) -> str:
    """Return a sentence that names the violated property and quotes the failed condition's label.

    The label is only quoted, since it may state either what should hold or what went wrong.
    """
    return f'Violates the property "{cause["property"]}" (label: "{cause["conjunct"]}")'


def listed_cause(cause: Row) -> str:
    """Return the HTML of a cause without its trace, for use when the page is full."""
    lines = describe(parse_citations(cause["cause_lines"] or ()))
    facts = extent(cause) + (f" It runs {lines}." if lines else "")
    heading = f"<b>{escape(failure_text(cause))}</b><small>{escape(facts)}</small>"
    return f'<div class="cause listed">{heading}{replay_hint(cause)}</div>'


def drawn_cause(cause: Row, traces: Traces, is_open: bool) -> str:
    sentence, body = traces.draw(cause)
    heading = f"<b>{prose(sentence)}</b><small>{escape(extent(cause))}</small>"
    return cause_box(heading, body, is_open)


def cause_box(heading: str, body: str, is_open: bool = False) -> str:
    """Return a box that unfolds to show `body`. Both texts are already HTML."""
    state = " open" if is_open else ""
    return f'<details class="cause"{state}><summary>{heading}</summary>{body}</details>'


def drawing(cause: Row, text: str, model: str | None, obstacles: list[str]) -> tuple[str, str]:
    """Return a sentence on the violation, and the HTML of its trace, pseudocode and command."""
    view, remark = replayed(cause, text, model, obstacles, view_of)
    if view is None:
        sentence = failure_text(cause)
        trace = listed_steps(text, None, remark)
    else:
        if cause.get("local_file") == UNKNOWN_FILE and isinstance(cause, dict):
            cause["local_file"] = model  # it has replayed the trace
        sentence = view.sentence or failure_text(cause)
        explanation = page.sentence_markup(view, view.detail)
        detail = f'<p class="detail">{explanation} {escape(critical_step(view))}</p>'
        trace = f"{detail}{topology_strip(view)}{page.static_chart(view)}"
    return sentence, f"{trace}{pseudocode(cause)}{replay_hint(cause)}"


# ---- the trace -----------------------------------------------------------------------------------


def replayed[T](
    cause: Row, text: str, model: str | None, obstacles: list[str], show: Callable[[Trace], T]
) -> tuple[T | None, str]:
    """Replay a trace, and return `show` of it and "", or else None and why it was not replayed.

    If the replay fails, the reason is also appended to `obstacles`. A user's code is run only if
    the user names its file as `model`. Raises RoamcheckError if `model` cannot be loaded.
    """
    is_variant = "+" in cause.get("protocol", "")
    if ("network" in cause or is_variant) and model is None:
        return None, "To replay these recorded steps, pass --model FILE.py to the report."
    with TemporaryDirectory(prefix="roamcheck-report-") as folder:
        path = Path(folder, "trace.jsonl")
        write_file(path, text)
        try:
            target = model if "network" in cause else None
            system, recording = recordings.load_recording(
                str(path), target, protocol=model if is_variant else None
            )
            if not (reason := recordings.protocol_change(system, recording)):
                return show(recordings.replay_loaded(system, recording)), ""
        except RoamcheckError as error:
            reason = str(error).replace(f"{path}: ", "")
    obstacles.append(reason)
    return None, f"These recorded steps could not be replayed: {reason}"


def critical_step(view: TraceView) -> str:
    if view.marked_row is None or not view.rows[view.marked_row].code_summary:
        return ""
    number = view.step_numbers[view.marked_row]
    lines = view.rows[view.marked_row].code_summary
    return f"Step {number} runs {lines}."


def listed_steps(text: str, printed: str | None, remark: str) -> str:
    """Return HTML of a trace file's start and its steps: the `printed` ones, or as recorded."""
    above = remark and f'<p class="over">{prose(remark)}</p>'
    try:
        recording = recordings.parse_recording(text, "the trace")
    except RoamcheckError:
        return f"{above}<pre>{escape(text)}</pre>"
    scenario = getattr(recording.header, "scenario", None)  # a network's trace has none
    start = "" if scenario is None else start_strip(scenario)
    return f"{above}{start}<pre>{escape(printed or unexecuted_text(recording))}</pre>"


# ---- the pseudocode ------------------------------------------------------------------------------


def pseudocode(cause: Row) -> str:
    """Return HTML that quotes the pseudocode which the cause's trace runs, in its Python form."""
    cited = parse_citations(cause.get("cause_lines") or ())
    if not cited:
        return ""
    title = f"Pseudocode that the trace runs: {describe(cited)}"
    if cause["protocol"] not in KNOWN_PROTOCOLS:
        title += " (the variant's own functions are not listed)"
    parts = [f"<summary>{escape(title)}</summary>"]
    for lines in cited:
        listing = "\n".join(transcription(lines))
        parts.append(
            f"<h4>{escape(f'{lines.source} {lines.algorithm}')}</h4><pre>{escape(listing)}</pre>"
        )
    return f'<details class="code">{"".join(parts)}</details>'


def transcription(lines: Lines) -> Iterator[str]:
    """Yield the Python source of the pseudocode `lines`, each after the paper's line number."""
    algorithm = f"{lines.source} {lines.algorithm}"
    for module in ALGORITHMS:
        quoted: dict[int, set[int]] = {}  # the paper's line numbers, by line of the source
        for line, spans in tags(module).items():
            cited = (span for span in spans if span.algorithm == algorithm)
            if numbers := {number for span in cited for number in lines.numbers if number in span}:
                first, *others = statement_at(module, line)
                quoted.setdefault(first, set()).update(numbers)
                quoted.update((other, set()) for other in others)
        texts = source(module).split("\n")
        for line in sorted(quoted):
            # Mark a gap in the quoted source. Otherwise this line could seem to belong to an `if`
            # that is quoted above it.
            if line - 1 not in quoted and line != min(quoted):
                yield f"{'⋮':>6}"
            code = re.sub(r"\s*# .*", "", texts[line - 1])
            yield f"{format_ranges(tuple(sorted(quoted[line]))):>6}  {code}"


def statement_at(module: str, line: int) -> range:
    """Return the line numbers of the statement at `line`. For a block, return only its header."""
    spans = [span for span in statement_spans(module) if span[0] <= line <= span[1]]
    first, last = spans[-1] if spans else (line, line)
    return range(first, last + 1)


@cache
def statement_spans(module: str) -> list[tuple[int, int]]:
    spans = []
    for node in ast.walk(ast.parse(source(module))):
        if isinstance(node, ast.stmt) and not isinstance(node, ast.Match):
            body = getattr(node, "body", None)
            spans.append((node.lineno, body[0].lineno - 1 if body else node.end_lineno or 0))
    return spans
