"""Render a trace as one self-contained HTML file that needs no server or library.

The input is a `TraceView`, which holds everything to draw. The page shows a sequence chart, with a
lifeline for each node and a row for each step. A fold is a range of rows that is collapsed into
one. A deviation is something that went wrong in the run, such as a delay or a crash.
"""

from __future__ import annotations

import base64
import html
import json
import re
from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import astuple
from importlib.resources import files

from roamcheck.checker.support.html import escape, prose
from roamcheck.checker.support.text import escape_controls, plural, truncate
from roamcheck.nodes.masking import masked, masked_data

from .chart import MARKERS, MAX_ARROWS, Chart, fit_chart
from .view import Arrow, Topology, TraceView, folded_view

ASSETS = files(__package__)
MAX_SETTING = 400  # characters (about four lines); longer settings start collapsed
MAX_HEAD = 13  # characters of a name above its lifeline, which may take two lines
MAX_LOSSES = 4  # listed above the chart
CONNECTION_LEGEND = (
    "A bar beside a lifeline is a connection, with its number in this trace; it is dashed from"
    " when the connection ends until the node notices. "
)
UNFOLD = '<label><input type="checkbox" id="unfold"> show every step</label>'
LEGEND = (
    "✕ marks a message that does not arrive. Use the arrow keys to step. Click a node for its"
    " state, or a message for its fields."
)


def render_trace(view: TraceView, name: str, trace: str, commands: Sequence[str]) -> str:
    """Return the page of a stored trace. `trace`, the file's text, is embedded for download.

    `name` is the file's name, and `commands` are the shell commands that reproduce the trace.
    """
    data = base64.b64encode(trace.encode()).decode()
    link = f'<a download="{escape(name)}" href="data:application/jsonl;base64,{data}">'
    markup = "".join(f"<code>{render_command(command)}</code>" for command in commands)
    side = f'<p class="over">To reproduce: {link}save the trace</a>, then</p>{markup}'
    return render_page(view, side, end_markup(view))


def render_command(command: str) -> str:
    """Return a command as HTML that wraps between arguments."""
    return " ".join(f"<span>{escape(word)}</span>" for word in command.split())


def svg(view: TraceView) -> str:
    """Return the chart as a standalone SVG file, with node names and styles."""
    chart = fit_chart(view)
    names = "".join(
        f'<text x="{x}" y="16" font-weight="650">{escape(name)}</text>'
        for name, x in chart.x.items()
    )
    if len(view.arrows) > MAX_ARROWS:
        names += f'<text x="{chart.width // 2}" y="30">most labels are omitted</text>'
    # Move the chart down by 24 pixels, to leave room for the names.
    body = chart.svg().replace("<svg", '<svg y="24"', 1)
    size = f'width="{chart.width}" height="{chart.height + 24}"'
    top = f'<svg xmlns="http://www.w3.org/2000/svg" {size}><style>{stylesheet()}</style>'
    background = '<rect width="100%" height="100%" style="fill:var(--paper)"/>'
    return f"{top}{background}<defs>{MARKERS}</defs>{names}{body}</svg>"


def static_chart(view: TraceView) -> str:
    """Return the sequence chart as HTML with disabled buttons, and with its folds collapsed."""
    fitted = fit_chart(folded_view(view))
    sizes = f"--lanes:{len(view.lifelines)};--pitch:{fitted.pitch}px;--row:{fitted.row_height}px"
    sizes += f";--number:{number_width(view)}px"
    heads = "".join(lifeline_headers(view))
    steps = "".join(step_items(view, can_unfold=False))
    rows = f'<div class="rows">{fitted.svg()}<ol>{steps}</ol>{end_markup(view)}</div>'
    markup = f'<div class="heads">{heads}</div>{rows}'
    # The user's text is escaped, so this matches only our own tags.
    markup = markup.replace("<button ", "<button disabled ")
    return f'<div class="scroll"><div class="trace" style="{sizes}">{markup}</div></div>'


def end_markup(view: TraceView) -> str:
    return f'<p class="end {"bad" if view.is_failure else ""}">{escape(view.end)}</p>'


def sentence_markup(view: TraceView, text: str) -> str:
    """Return a sentence about the trace as HTML, with `names` set as code."""
    return escape(text) if view.has_literal_backticks else prose(text)


def detail_markup(view: TraceView, shows_clues: bool = True) -> str:
    # A message of several lines may be a table, whose columns must stay aligned.
    tag = "pre" if "\n" in view.detail else "p"
    return f"<{tag}>{sentence_markup(view, view.detail)}</{tag}>{clue_markup(view, shows_clues)}"


def clue_markup(view: TraceView, is_open: bool) -> str:
    """Return the clues as HTML. Collapsed, they take one line, which shows the first clue."""
    if not view.clues:
        return ""
    numbers = view.step_numbers
    items = []
    for clue in view.clues:
        link = f'<button data-step="{bisect_left(numbers, clue.step)}">{clue.label}</button>'
        items.append(f"<dt>{link}</dt><dd>{sentence_markup(view, clue.text)}")
        for place, source, remark in clue.lines:
            items.append(
                f"<div><code>{escape(place)}: {escape(source)}</code> {escape(remark)}</div>"
            )
        items.append("</dd>")
    first = view.clues[0]
    preview = f"<span> · {first.label}: {sentence_markup(view, first.text)}</span>"
    summary = f"<summary><b>Clues ({len(view.clues)})</b>{preview}</summary>"
    tag = '<details class="clues" open>' if is_open else '<details class="clues">'
    return f"{tag}{summary}<dl>{''.join(items)}</dl></details>"


def stylesheet() -> str:
    return (ASSETS / "page.css").read_text(encoding="utf-8")


# ---- the template --------------------------------------------------------------------------------


def render_page(
    view: TraceView, side: str, end: str, navigation: str = "", notice: str = ""
) -> str:
    """Fill in the page template. `side`, `end` and `navigation` are already HTML.

    `side` goes in the side panel, `end` after the last step, and `navigation` in the header.
    `notice` is a warning in plain text. The chart is drawn twice, for wide and for narrow screens.
    """
    lifelines = len(view.lifelines)
    last = view.last
    headline = view.sentence or view.title
    chart = fit_chart(view)
    narrow = max(60, min(100, 348 // max(1, lifelines)))  # pixels between lifelines on a phone
    # CSS variables, with which the stylesheet aligns the page with the chart.
    sizes = (
        f"--lanes:{lifelines};--wide:{chart.pitch}px;--narrow:{narrow}px;--row:{chart.row_height}px"
    )
    sizes += f";--ahead:{len(view.next_rows)};--number:{number_width(view)}px"
    parts = {
        "TITLE": escape(view.title),
        "TAB": escape(headline if view.has_literal_backticks else headline.replace("`", "")),
        "SENTENCE": sentence_markup(view, headline),
        # Open clues would push the selected step below the first screen.
        "DETAIL": detail_markup(view, shows_clues=False),
        "SETTING": settings_markup(view.setting, navigation),
        "BAD": "bad" if view.is_failure else "",
        "NOTICE": notice and f'<p class="notice" role="alert">{escape(notice)}</p>',
        "SIDE": side,
        "END": end,
        "HEADS": "".join(lifeline_headers(view)),
        "IDLE": escape(idle_nodes_note(view)),
        "STEPS": "".join(step_items(view)),
        "DEVIATIONS": deviation_list(view),
        "UNFOLD": UNFOLD if view.folds else "",
        "WIDE": with_folded_chart(chart),
        "NARROW": with_folded_chart(Chart(view, narrow, chart.row_height)),
        "SIZES": sizes,
        "BROAD": "broad" if lifelines > 7 else "",
        "LAST": str(last),
        "LEGEND": escape(legend(view)),
        "DATA": script_safe_json(script_data(view)),
        "STYLE": stylesheet(),
        "SCRIPT": (ASSETS / "page.js").read_text(encoding="utf-8"),
        "ARROWS": f"<defs>{MARKERS}</defs>",
    }
    template = (ASSETS / "page.html").read_text(encoding="utf-8")
    # Substitute in one pass, so that placeholders in the user's text are not expanded.
    return re.sub(r"\{\{(\w+)\}\}", lambda name: parts[name[1]], template)


def settings_markup(setting: str, navigation: str) -> str:
    """Return the settings and `navigation` as HTML.

    Long settings start collapsed, so that they do not push the chart off the screen.
    """
    if len(setting) <= MAX_SETTING:
        return f'<p class="over">{"<br>".join(filter(None, (prose(setting), navigation)))}</p>'
    return (
        f'<details><summary>Settings and assumptions</summary><p class="over">{prose(setting)}</p>'
        f'</details><p class="over">{navigation}</p>'
    )


def with_folded_chart(chart: Chart) -> str:
    """Return the chart as SVG, plus a version with its folds collapsed if it has any.

    The stylesheet shows one of the two at a time.
    """
    if not chart.view.folds:
        return chart.svg()
    short = Chart(folded_view(chart.view), chart.pitch, chart.row_height)
    return f'<div class="unfolded">{chart.svg()}</div><div class="folded">{short.svg()}</div>'


def deviation_list(view: TraceView) -> str:
    """Return an HTML list of what went wrong in the run, each item linked to its steps.

    If the run's deviations are not known, list its lost messages.
    """
    title = view.deviations_title
    passages = view.deviations
    if not title and view.losses:
        title = f"this run loses {plural(len(view.losses), 'message')} on working links"
        title += ", among them:" if len(view.losses) > MAX_LOSSES else ":"
        # A loss with a remark matters to the violation, so it must not be cut off.
        ranked = sorted(view.losses, key=lambda loss: not view.rows[loss.rows[0]].remarks)
        passages = tuple(sorted(ranked[:MAX_LOSSES], key=lambda loss: loss.rows[0]))
    if not title:
        return ""
    numbers = view.step_numbers
    items = ""
    for each in passages:
        links = (f'<button data-step="{row}">step {numbers[row]}</button>' for row in each.rows)
        items += f"<li>{sentence_markup(view, each.text)} ({', '.join(links)})</li>"
    return f'<div class="deviations"><p>{escape(title.capitalize())}</p><ul>{items}</ul></div>'


def legend(view: TraceView) -> str:
    """Return the explanation of the marks that occur in the chart."""
    text = ""
    if view.marks_clue:
        text += "◆ A clue points to this step. "
    elif view.marked_row is not None:
        text += "◆ After this step the violation is unavoidable. "
    if view.subject:
        text += f"Thick lines carry {view.subject}. "
    if any(topology.blocked for topology in view.topologies):
        text += "The network is partitioned in the shaded rows. "
    if any(topology.connections for topology in view.topologies):
        text += CONNECTION_LEGEND
    if len(view.arrows) > MAX_ARROWS:
        text += "Among so many messages, the labels of most are omitted. "
    return text + LEGEND


def lifeline_headers(view: TraceView) -> Iterator[str]:
    """Yield the button above each lifeline."""
    # A long name is shortened in the middle, unless it would then look like another name.
    half = MAX_HEAD // 2
    labels = [n if len(n) <= MAX_HEAD else f"{n[:half]}…{n[-half:]}" for n in view.lifelines]
    for name, short in zip(view.lifelines, labels, strict=True):
        kind = view.kinds[name]
        label = short if labels.count(short) == 1 else name
        markup = f'data-node="{html.escape(masked(name))}" title="{escape(name)}"'
        yield f'<button class="{kind}" {markup}>{escape(label)}</button>'


def idle_nodes_note(view: TraceView) -> str:
    """Return a note that names the nodes without a lifeline."""
    names = [name for name in view.kinds if name not in view.lifelines]
    if not names:
        return ""
    listed = ", ".join(names) if len(names) < 3 else f"{len(names)} others"
    return f"not involved: {listed}"


def number_width(view: TraceView) -> int:
    """Return the width in pixels of the longest step number, at 10 per bold DejaVu Sans digit."""
    return 10 * len(str(view.step_numbers[-1]))


def step_items(view: TraceView, can_unfold: bool = True) -> Iterator[str]:
    """Yield a clickable list item for each step, and one for each fold."""
    folds = {row: fold for fold in view.folds for row in fold.rows}
    deviating = {row for each in view.deviations for row in each.rows}
    for index, (number, row) in enumerate(zip(view.step_numbers, view.rows, strict=True)):
        meaning = "clue" if view.marks_clue else "critical step"
        mark = f" <i>◆ {meaning}</i>" if index == view.marked_row else ""
        if index in deviating:
            mark = f' <i class="deviation">{"◆ " if mark else ""}deviation</i>'
        if row.drops:
            diamond = "◆ " if index == view.marked_row else ""
            mark = f' <i class="bad">{diamond}✕ {escape(truncate(row.drops, 20))} is dropped</i>'
        markup = (
            f"<b>{number if row.steps else ''}</b><span><em>{escape(row.brief)}</em>{mark}</span>"
        )
        title = escape(row.headline)
        fold = folds.get(index)
        if fold is not None and index == fold.rows[0]:
            summary = f"<b>…</b><span><em>{escape(fold.text)}</em></span>"
            button = f'<button data-fold="{index}" title="{escape(fold.text)}">{summary}</button>'
            yield f'<li class="folded">{button}</li>'
        if fold is not None and not can_unfold:
            continue
        item = "<li>" if fold is None else '<li class="unfolded">'
        yield f'{item}<button data-step="{index}" title="{title}">{markup}</button></li>'


# ---- data for page.js ----------------------------------------------------------------------------


def script_safe_json(data: object) -> str:
    """Return JSON that cannot close the <script> element that contains it."""
    text = json.dumps(masked_data(data), ensure_ascii=False, separators=(",", ":"))
    return escape_controls(text).replace("<", "\\u003c")


def script_data(view: TraceView) -> dict[str, object]:
    """Return the data that the page's script, page.js, reads.

    A step's entry has only the node states and the parts of the topology that the step changes.
    """
    steps = []
    previous_tables: Mapping[str, object] = {}
    previous_net: Mapping[str, object] = {}
    for row, tables, topology in zip(view.rows, view.tables, view.topologies, strict=True):
        net = topology_data(topology)
        steps.append(
            {
                "headline": row.headline,
                "changes": row.changes,
                "remarks": [sentence_markup(view, text) for text in row.remarks],
                "codeKeys": row.code_keys,
                "lines": row.code_summary,
                "sources": [*map(astuple, row.sources)],
                "actor": row.actor,
                "time": row.time,
                "isLocal": row.is_local,
                "state": changed_items(previous_tables, tables),
                "net": changed_items(previous_net, net),
            }
        )
        previous_tables = tables
        previous_net = net
    return {
        "steps": steps,
        "numbers": view.step_numbers,
        "code": view.code,
        "loop": view.loop,
        "opensAt": opening_row(view),
        "order": view.order,
        "subscribers": view.subscribers,
        "kind": view.kinds,
        "subscriber": view.selected_subscriber,
        "messages": [*map(message_data, view.arrows)],
    }


def opening_row(view: TraceView) -> int:
    """Return the row that is selected at first. The mistake may lie far from the end."""
    if view.marked_row is not None and (view.folds or view.marks_clue):
        return view.marked_row
    return view.losses[0].rows[0] if view.losses else view.last


def changed_items(old: Mapping[str, object], new: Mapping[str, object]) -> dict[str, object]:
    return {key: value for key, value in new.items() if old.get(key) != value}


def message_data(arrow: Arrow) -> list[object]:
    """Return a message as the array that page.js unpacks by position."""
    message = arrow.message
    return [
        message.sender,
        message.receiver,
        arrow.labels[-1],
        arrow.full,
        message.sent_at,
        message.ended_at,
        message.fate_text,
        message.returned_at,
        arrow.is_highlighted,
        [[name, ", ".join(items) or "–"] for name, items in arrow.fields],
        message.unsent is not None,
    ]


def topology_data(topology: Topology) -> dict[str, object]:
    return {
        "links": topology.links,
        "follows": topology.follows,
        "at": topology.attachments,
        "hops": topology.hops,
        "nextHops": topology.next_hops,
        "destination": topology.destination,
        "cycle": topology.cycle or None,
        "halfOpen": topology.half_open,
        "blocked": topology.blocked,
        "connections": topology.connections,
        "down": topology.crashed,
    }
