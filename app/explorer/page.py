"""A run as one page: a single file without a server, a network or a library."""

from __future__ import annotations

import base64
import html
import json
import re
from collections.abc import Iterator, Sequence
from importlib.resources import files
from typing import Any

from roamcheck.checker.html import escape
from roamcheck.checker.text import escape_controls
from roamcheck.checker.traces.fates import FATES

from .chart import ARROWS, Chart, row_height
from .view import Net, Picture

HERE = files(__package__)
LEGEND = (
    "✕ is where a message ends that never arrives. Arrow keys step through; click a node for its"
    " state, a message for its fields."
)


def of_trace(picture: Picture, name: str, trace: str, commands: Sequence[str]) -> str:
    """The page of a recorded run; `trace` is the text of its file, and is in the page."""
    data = base64.b64encode(trace.encode()).decode()
    link = f'<a download="{escape(name)}" href="data:application/jsonl;base64,{data}">'
    said = "".join(f"<code>{words(command)}</code>" for command in commands)
    end = f'<p class="end {"bad" * picture.wrong}">{escape(picture.end)}</p>'
    side = f'<p class="over">Run it again: {link}save the trace</a>, then</p>{said}'
    return filled(picture, side, end)


def words(command: str) -> str:
    """A command that breaks between its words."""
    return " ".join(f"<span>{escape(word)}</span>" for word in command.split())


def svg(picture: Picture) -> str:
    """The chart alone, for a paper: with the names above it, and the style within."""
    chart = Chart(picture, 104)
    heads = "".join(
        f'<text x="{x}" y="16" font-weight="650">{escape(name)}</text>'
        for name, x in chart.x.items()
    )
    lowered = chart.svg().replace("<svg", '<svg y="24"', 1)
    size = f'width="{chart.width}" height="{chart.height + 24}"'
    top = f'<svg xmlns="http://www.w3.org/2000/svg" {size}><style>{style()}</style>'
    paper = '<rect width="100%" height="100%" style="fill:var(--paper)"/>'
    return f"{top}{paper}<defs>{ARROWS}</defs>{heads}{lowered}</svg>"


def style() -> str:
    """The look of the page."""
    return (HERE / "page.css").read_text(encoding="utf-8")


# ---- the frame -----------------------------------------------------------------------------------


def filled(picture: Picture, side: str, end: str, setting: str | None = None) -> str:
    """The frame with all that is in it.  `side`, `end` and `setting` are HTML already."""
    lanes, last = len(picture.lanes), picture.last
    wide = 104 if lanes <= 5 else 72 if lanes <= 7 else 64
    narrow = max(60, min(100, 348 // max(1, lanes)))
    thick = f"Thick lines carry {picture.subject}. " if picture.subject else ""
    if picture.decides is not None:
        thick = f"◆ After this step all that can still come goes wrong. {thick}"
    sizes = f"--lanes:{lanes};--wide:{wide}px;--narrow:{narrow}px;--row:{row_height(last)}px"
    sizes += f";--ahead:{len(picture.ahead)}"
    parts = {
        "TITLE": escape(picture.title),
        "SENTENCE": escape(picture.sentence or picture.title),
        "DETAIL": escape(picture.detail),
        "SETTING": escape(picture.setting) if setting is None else setting,
        "BAD": "bad" * picture.wrong,
        "SIDE": side,
        "END": end,
        "HEADS": "".join(heads(picture)),
        "IDLE": escape(idle(picture)),
        "STEPS": "".join(steps(picture)),
        "WIDE": Chart(picture, wide).svg(),
        "NARROW": Chart(picture, narrow).svg(),
        "SIZES": sizes,
        "BROAD": "broad" * (lanes > 7),
        "LAST": str(last),
        "LEGEND": escape(thick + LEGEND),
        "DATA": as_json(known(picture)),
        "STYLE": style(),
        "SCRIPT": (HERE / "page.js").read_text(encoding="utf-8"),
        "ARROWS": f"<defs>{ARROWS}</defs>",
    }
    frame = (HERE / "page.html").read_text(encoding="utf-8")
    # in one pass: what is filled in is not looked at again
    return re.sub(r"\{\{(\w+)\}\}", lambda name: parts[name[1]], frame)


def heads(picture: Picture) -> Iterator[str]:
    """The names above the chart."""
    most = 13 if len(picture.lanes) <= 5 else 8
    for name in picture.lanes:
        kind, half = picture.kinds[name], most // 2
        shown = name if len(name) <= most else f"{name[:half]}…{name[-half + 1 :]}"
        said = f'data-node="{html.escape(name)}" title="{escape(name)}"'
        yield f'<button class="{kind}" {said}>{escape(shown)}</button>'


def idle(picture: Picture) -> str:
    """Who has no line in the chart."""
    names = [name for name in picture.kinds if name not in picture.lanes]
    if not names:
        return ""
    who = ", ".join(names) if len(names) < 3 else f"{len(names)} others"
    return f"{who} take{'s' * (len(names) == 1)} no part"


def steps(picture: Picture) -> Iterator[str]:
    """A line for each step, which chooses it."""
    for number, row in enumerate(picture.rows):
        mark = " <i>◆ decides it</i>" if number == picture.decides else ""
        said = f"<b>{number or ''}</b><span><em>{escape(row.brief)}</em>{mark}</span>"
        yield f'<li><button data-step="{number}">{said}</button></li>'


# ---- what the script knows -----------------------------------------------------------------------


def as_json(data: Any) -> str:
    """Data that ends no script, whatever it holds."""
    text = json.dumps(data, ensure_ascii=False, separators=(",", ":"))
    return escape_controls(text).replace("<", "\\u003c")


def known(picture: Picture) -> dict[str, Any]:
    """All that the script of the page knows.  States and networks are given where they change."""
    steps, before, net = [], dict[str, Any](), dict[str, Any]()
    for row, tables, shown in zip(picture.rows, picture.tables, picture.nets, strict=True):
        now, there = dict(tables), as_data(shown)
        steps.append(
            {
                "say": row.say,
                "told": row.told,
                "ran": row.ran,
                "lines": row.lines,
                "did": row.who,
                "moved": row.moved,
                "state": {name: table for name, table in now.items() if before.get(name) != table},
                "net": {key: value for key, value in there.items() if net.get(key) != value},
            }
        )
        before, net = now, there
    return {
        "steps": steps,
        "code": picture.code,
        "loop": picture.loop,
        "order": picture.order,
        "subscribers": picture.subscribers,
        "kind": picture.kinds,
        "about": picture.whose,
        "messages": [
            [
                m.sender,
                m.receiver,
                arrow.short,
                m.sent,
                m.ended,
                FATES[m.fate],
                m.back,
                arrow.about,
                [[name, ", ".join(items) or "–"] for name, items in arrow.fields],
            ]
            for arrow in picture.arrows
            for m in (arrow.message,)
        ],
    }


def as_data(net: Net) -> dict[str, Any]:
    """The network, as the script reads it."""
    return {
        "links": net.links,
        "follows": net.follows,
        "at": net.at,
        "hops": net.hops,
        "down": net.down,
    }
