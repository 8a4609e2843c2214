"""The message chart of a run, as SVG: time runs down, a row for each step, and an arrow goes from
where a message is sent to where it ends.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence

from roamcheck.checker.html import escape
from roamcheck.checker.traces.fates import DELIVERED, DROPPED, FATE_TEXTS, LOST, RETURNED

from .view import Arrow, Row, TraceView, truncate

Point = tuple[float, float]
ENDS = {LOST: "lost", DROPPED: "gone", RETURNED: "comes back"}
LETTER = 3.1  # half the width of a letter, in pixels


def row_height(steps: int) -> int:
    """Short runs have room for slopes, long ones must still be seen as a whole."""
    return 46 if steps <= 12 else 38 if steps <= 24 else 30


def cross(x: float, y: float) -> str:
    """Where a way ends."""
    return f'<path class="cross" d="M{x - 5:.0f} {y - 5:.0f}l10 10m0 -10l-10 10"/>'


class Chart:
    """Draws; `pitch` is the distance between two lines of life."""

    def __init__(self, view: TraceView, pitch: int) -> None:
        self.picture, self.last = view, view.last
        self.row = row_height(self.last)
        self.x = {name: pitch * n + pitch // 2 + 6 for n, name in enumerate(view.lanes)}
        self.width = pitch * len(view.lanes) + 12
        self.height = self.row * (self.last + 2 + len(view.next_rows))
        # by row: the boxes in which something is drawn that nothing may cover
        self.taken: dict[int, list[tuple[float, float, float, float]]] = defaultdict(list)
        self.before: list[int] = []  # by message, see `fellows`

    def y(self, step: float) -> float:
        """The middle of a step's row."""
        return self.row * step + self.row / 2

    def svg(self) -> str:
        """The whole drawing."""
        moves = self.moves()  # first, since they have one place only
        lines, words = self.messages()
        drawn = "".join([*self.lives(), *lines, *moves, *words, *self.lacking()])
        size = f'width="{self.width}" height="{self.height}"'
        box = f'viewBox="0 0 {self.width} {self.height}"'
        return f'<svg class="chart" {size} {box} aria-hidden="true">{drawn}</svg>'

    # ---- room ------------------------------------------------------------------------------------

    def rows_of(self, y: float, high: float) -> range:
        """The rows that a box touches."""
        return range(int((y - high) // self.row), int((y + high) // self.row) + 1)

    def is_free(self, x: float, y: float, half: float, high: float) -> bool:
        """A box there covers nothing."""
        near = [box for row in self.rows_of(y, high) for box in self.taken[row]]
        return half < x < self.width - half and all(
            abs(x - other) >= half + wide or abs(y - level) >= high + tall
            for other, level, wide, tall in near
        )

    def first_free(self, places: list[Point], half: float, high: float = 7) -> Point:
        """The first place where a box of this size covers nothing; it is taken from then on."""
        x, y = next((p for p in places if self.is_free(*p, half, high)), places[0])
        return self.take(x, y, half, high)

    def take(self, x: float, y: float, half: float, high: float) -> Point:
        """Nothing else is drawn there."""
        for row in self.rows_of(y, high):
            self.taken[row].append((x, y, half, high))
        return x, y

    # ---- what is drawn ---------------------------------------------------------------------------

    def lives(self) -> list[str]:
        """A line for each node, and a frame around what repeats."""
        ahead, loop = len(self.picture.next_rows), self.picture.loop
        end = self.y(self.last + ahead + bool(ahead)) + self.row / 2
        drawn = [
            f'<line class="life" x1="{x}" x2="{x}" y1="0" y2="{end:.0f}"/>' for x in self.x.values()
        ]
        if loop is not None:
            top, high = self.row * (loop + 1) + 2, self.row * (self.last - loop) - 4
            box = f'x="2" y="{top}" width="{self.width - 4}" height="{high}"'
            drawn.append(f'<rect class="turn" {box} rx="6"/>')
        return drawn

    def moves(self) -> list[str]:
        """What takes no message stands on the line of who does it."""
        first = self.last + 2
        coming = enumerate(self.picture.next_rows, first)
        rows = [*enumerate(self.picture.rows), *coming]
        return [self.move(number, row, number >= first) for number, row in rows if number]

    def move(self, number: int, row: Row, ahead: bool) -> str:
        """One of them."""
        y = self.y(number)
        if row.link is not None:
            a, b = (self.x[end] for end in row.link)
            x, at = self.first_free([((a + b) / 2, y)], 26)
            word = f'<text class="bad" x="{x:.0f}" y="{at - 9:.0f}">link falls</text>'
            return f'<path class="fell" d="M{a} {y}H{b}"/>{cross(x, at)}{word}'
        if not row.is_local or row.actor not in self.x:
            return ""
        text = truncate(row.brief.removeprefix(f"{row.actor} "), 30)
        half = LETTER * len(text) + 8
        middle = min(max(self.x[row.actor], half + 2), self.width - half - 2)
        x, _ = self.first_free([(middle, y)], half, 11)
        box = f'x="{x - half:.0f}" y="{y - 10:.0f}" width="{2 * half:.0f}" height="20" rx="10"'
        word = f'<text x="{x:.0f}" y="{y + 4:.0f}">{escape(text)}</text>'
        return f'<g class="move{" ahead" * ahead}"><rect {box}/>{word}</g>'

    def messages(self) -> tuple[list[str], list[str]]:
        """The arrows, and their names, which are drawn above them."""
        # what the breach is about comes last, and so stands on top
        self.before = fellows(self.picture.arrows)
        order = sorted(
            enumerate(self.picture.arrows), key=lambda item: (item[1].is_highlighted, item[0])
        )
        tips = {number: self.tip(arrow) for number, arrow in order}
        drawn = [self.arrow(number, arrow, tips[number]) for number, arrow in order]
        return [line for line, _ in drawn], [word for _, word in drawn]

    def tip(self, arrow: Arrow) -> Point:
        """Where an arrow ends."""
        m = arrow.message
        x1, x2 = self.x[m.sender], self.x[m.receiver]
        if m.fate == DELIVERED and m.ended_at is not None:
            side = 1 if x2 > x1 else -1
            self.take(x2 - 8 * side, self.y(m.ended_at), 6, 4)  # its head
            return x2 - 3 * side, self.y(m.ended_at)
        if m.ended_at is None:
            return x1 + (x2 - x1) * 0.7, self.y(self.last + 0.45)
        parts, level = (0.5, 0.4, 0.6, 0.3, 0.7, 0.2), self.y(m.ended_at)
        places = [(x1 + (x2 - x1) * part, level + up) for up in (0, -19) for part in parts]
        return self.first_free(places, 8)

    def arrow(self, number: int, arrow: Arrow, tip: Point) -> tuple[str, str]:
        """An arrow and its name."""
        m, (x2, y2), more, word = arrow.message, tip, "", arrow.short
        x1, y1 = self.x[m.sender], self.y(m.sent_at) + 4 * min(3, self.before[number])
        head = (
            f' marker-end="url(#{"A" if arrow.is_highlighted else "a"})"'
            if m.fate == DELIVERED
            else ""
        )
        if m.fate in ENDS:
            more, word = cross(x2, y2), f"{word} {ENDS[m.fate]}"
        if m.returned_at is not None:
            side = 1 if x2 > x1 else -1
            back = f"M{x2 - 8 * side:.0f} {y2:.0f}L{x1 + 4 * side} {self.y(m.returned_at) + 5:.0f}"
            more += f'<path class="back" d="{back}" marker-end="url(#b)"/>'
        kind = f'class="{self.kind(arrow)}" data-m="{number}"'
        title = f"{m.sender} → {m.receiver}: {truncate(arrow.full, 300)} {FATE_TEXTS[m.fate]}"
        hit = f'<path class="hit" d="M{x1} {y1:.0f}L{x2:.0f} {y2:.0f}"/>'
        line = f'<line x1="{x1}" y1="{y1:.0f}" x2="{x2:.0f}" y2="{y2:.0f}"{head}/>'
        x, y = self.beside((x1, y1), tip, LETTER * len(word) + 2)
        name = f'<text x="{x:.0f}" y="{y + 4:.0f}">{escape(word)}</text>'
        return (
            f"<g {kind}><title>{escape(title)}</title>{hit}{line}{more}</g>",
            f"<g {kind}>{name}</g>",
        )

    def kind(self, arrow: Arrow) -> str:
        """Its classes: what it is about, and what became of it."""
        m = arrow.message
        about = "m highlighted" if arrow.is_highlighted else "m"
        if m.ended_at is None:
            return f"{about} open"
        if m.ended_at > self.last:
            return f"{about} ahead"
        return about if m.fate == DELIVERED else f"{about} bad"

    def beside(self, start: Point, tip: Point, half: float) -> Point:
        """Where the name of an arrow covers nothing: beside a steep one, else above or below."""
        (x1, y1), (x2, y2) = start, tip
        steep = abs(y2 - y1) > 0.8 * abs(x2 - x1)
        off = [(half + 5, 0), (-half - 5, 0), (0, 0)] if steep else [(0, -8), (0, 9), (0, 0)]
        parts = (0.5, 0.6, 0.4, 0.7, 0.3, 0.8, 0.2)
        return self.first_free(
            [(x1 + (x2 - x1) * p + dx, y1 + (y2 - y1) * p + dy) for dx, dy in off for p in parts],
            half,
        )

    def lacking(self) -> list[str]:
        """Who is left without an event."""
        if self.picture.missing_event is None:
            return []
        who, what = self.picture.missing_event
        x, y = self.x[who], self.y(self.last) + self.row / 2 + 8
        return [cross(x, y), f'<text class="bad" x="{x}" y="{y + 20:.0f}">no {escape(what)}</text>']


def fellows(arrows: Sequence[Arrow]) -> list[int]:
    """For each message, how many the same node has sent before it in the same step."""
    seen: Counter[tuple[str, int]] = Counter()
    found = []
    for arrow in arrows:
        key = arrow.message.sender, arrow.message.sent_at
        found.append(seen[key])
        seen[key] += 1
    return found


SIZES = (("a", 9), ("A", 11), ("b", 8), ("h", 9), ("w", 9))
MARKERS = "".join(
    f'<marker id="{name}" viewBox="0 0 10 10" refX="9" refY="5" markerWidth="{size}"'
    f' markerHeight="{size}" orient="auto" markerUnits="userSpaceOnUse">'
    f'<path class="{name}" d="M0 1L10 5L0 9z"/></marker>'
    for name, size in SIZES
)
