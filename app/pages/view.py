"""Define the data from which the HTML page of a trace is drawn, for any protocol.

The page has a sequence chart, with rows for the steps and arrows for the messages.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import accumulate

from roamcheck.checker.counterexamples.traces.links import ConnectionEnd
from roamcheck.checker.counterexamples.traces.tracking import TrackedMessage
from roamcheck.checker.verdicts.ending import Clue

Table = list[tuple[str, list[str]]]  # each field's name, and a line per item in it


@dataclass(frozen=True, slots=True)
class Excerpt:
    """A line of the user's code that had an effect in a step, with the lines around it."""

    place: str  # "gateway.py:15"
    effects: tuple[str, ...]  # descriptions of what the line has done
    number: int
    first: int  # the line number of `lines[0]`
    lines: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Row:
    """One row of the chart: a step, or the initial state."""

    headline: str  # "b1 receives PUB e1 from p1"
    brief: str  # the headline without what the arrow already shows
    actor: str | None = None
    is_local: bool = False  # the step consumes no message
    link: tuple[str, str] | None = None  # the link that the step takes down or brings up
    changes: tuple[str, ...] = ()
    code_keys: tuple[str, ...] = ()  # the executed pseudocode lines, as keys of `TraceView.code`
    code_summary: str = ""  # the numbers of the executed pseudocode lines
    # A short label on the actor's lifeline, or centred if there is no actor. By default, the label
    # is derived from `brief`.
    badge: str = ""
    is_link_up: bool = False
    link_label: str = ""  # by default "link up" or "link down"
    steps: int = 1  # the number of steps; consecutive clock ticks share a row
    time: str = ""  # elapsed after the step, in timed mode
    is_tick: bool = False
    sources: tuple[Excerpt, ...] = ()
    remarks: tuple[str, ...] = ()  # the step's clues, and what it does to a missing event
    drops: str = ""  # the missing event, if the step drops a copy of it


INITIAL_ROW = Row("Initial state", "Initial state", steps=0)


@dataclass(frozen=True, slots=True)
class Arrow:
    """A message in the sequence chart, with the texts that label its arrow."""

    message: TrackedMessage
    labels: tuple[str, ...]  # alternatives for the chart, longest first
    full: str
    fields: Table
    is_highlighted: bool = False  # the message carries the event that the violation concerns
    original: int | None = None  # the arrow's index in the full chart, if this chart is folded


@dataclass(frozen=True, slots=True)
class Passage:
    """A group of rows of the chart, and a sentence that describes them."""

    rows: Sequence[int]
    text: str


@dataclass(frozen=True, slots=True)
class Topology:
    """The links, client locations and routes in one state."""

    links: tuple[tuple[str, str], ...]
    follows: Mapping[str, str | None] = field(default_factory=dict)  # broker → parent
    attachments: Mapping[str, str | None] = field(default_factory=dict)  # client → broker
    # broker → subscriber → next hops
    hops: Mapping[str, Mapping[str, list[str]]] = field(default_factory=dict)
    crashed: tuple[str, ...] = ()
    # Each (node, peer) whose link is down, although the node has not yet detected that.
    half_open: tuple[tuple[str, str], ...] = ()
    blocked: tuple[tuple[str, str], ...] = ()  # the directions that a partition blocks
    connections: tuple[ConnectionEnd, ...] = ()  # TCP connections, numbered as in the trace
    next_hops: Mapping[str, list[str]] | None = None  # by node, if a property is `acyclic`
    cycle: Sequence[str] = ()  # a loop in `next_hops`, such as (a, b, a)
    destination: str | None = None  # where `next_hops` lead, if the property names a destination


@dataclass(frozen=True, slots=True)
class TraceView:
    """A trace prepared for drawing.

    Index 0 of `rows`, `topologies` and `tables` is the initial state. A row may stand for several
    steps. All positions, including those in the arrows' messages, count rows and not steps.
    """

    title: str  # child-above-parent · mft-pubsub · delivered
    sentence: str  # the page's headline
    detail: str
    setting: str
    end: str
    rows: tuple[Row, ...]
    arrows: tuple[Arrow, ...]
    kinds: Mapping[str, str]  # by node: broker, subscriber, publisher or node
    order: tuple[str, ...]  # the nodes in the topology diagram
    lifelines: tuple[str, ...]  # the nodes that have a lifeline
    topologies: tuple[Topology, ...]
    tables: tuple[Mapping[str, Table], ...]  # by node
    is_failure: bool = False
    loop: int | None = None  # the steps after this one repeat
    # The row to highlight. If there is a hint about the cause, this is the hint's first step.
    # Otherwise it is the step that makes the violation unavoidable.
    marked_row: int | None = None
    clues: tuple[Clue, ...] = ()
    missing_event: tuple[str, str] | None = None  # a subscriber, and the event that it lacks
    subject: str = ""  # the event that the violation concerns
    selected_subscriber: str | None = None  # the subscriber whose next hops are shown
    subscribers: tuple[str, ...] = ()
    code: Mapping[str, str] = field(default_factory=dict)  # "TR19 Alg. 6:13": its text
    next_rows: tuple[Row, ...] = ()  # steps that may come next
    deviations_title: str = ""
    deviations: tuple[Passage, ...] = ()
    losses: tuple[Passage, ...] = ()  # the steps in which a working link loses a message
    folds: tuple[Passage, ...] = ()  # the runs of steps that a reader can skip
    # Whether a user's value has a backtick. A sentence may quote it, so none is then set as code.
    has_literal_backticks: bool = False

    @property
    def marks_clue(self) -> bool:
        return any(clue.step for clue in self.clues)

    @property
    def last(self) -> int:
        """The index of the last row."""
        return len(self.rows) - 1

    @property
    def step_numbers(self) -> list[int]:
        """The number of each row's last step."""
        return [*accumulate(row.steps for row in self.rows)]


def folded_view(view: TraceView) -> TraceView:
    """Return a copy of `view` in which each fold (a run of skippable rows) is a single row.

    That row takes the place of the fold's last row. A page has both the folded and the full chart,
    and shows one at a time. The page's script always works on the full trace.
    """
    hidden = {row for fold in view.folds for row in fold.rows[:-1]}
    kept = [row for row in range(len(view.rows)) if row not in hidden]
    rows = [*view.rows]
    for fold in view.folds:
        rows[fold.rows[-1]] = Row(fold.text, fold.text, is_local=True, badge="· · ·")

    def moved(row: int | None) -> int | None:
        return None if row is None else bisect_left(kept, row)

    folded = {row for fold in view.folds for row in fold.rows}
    arrows = []
    for index, arrow in enumerate(view.arrows):
        old = arrow.message
        if old.sent_at not in folded or old.ended_at not in folded:
            message = replace(
                old,
                sent_at=bisect_left(kept, old.sent_at),
                ended_at=moved(old.ended_at),
                returned_at=moved(old.returned_at),
            )
            arrows.append(replace(arrow, message=message, original=index))
    return replace(
        view,
        rows=tuple(rows[row] for row in kept),
        arrows=tuple(arrows),
        topologies=tuple(view.topologies[row] for row in kept),
        loop=moved(view.loop),
    )
