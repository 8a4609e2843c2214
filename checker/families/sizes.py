"""Validate and word the sizes of a family's networks and runs, such as "2–32 nodes"."""

from collections.abc import Sequence
from typing import NamedTuple

from roamcheck.checker.support.facts import Coverage
from roamcheck.checker.support.text import plural
from roamcheck.nodes.errors import UsageError

MAX_SPANS = 5  # the most ranges, such as "5–7", that fit into a heading


def require_sizes(name: str, sizes: range, limit: int) -> None:
    if not sizes or sizes.step != 1 or sizes[0] < 1 or sizes[-1] > limit:
        raise UsageError(f"--{name}: a hunt takes a number or a range within 1-{limit}")


def ends(sizes: range) -> list[int]:
    return [sizes[0], sizes[-1]]


def counted(sizes: range, noun: str) -> str:
    """Return a text such as "2–32 brokers" or "1 move"."""
    numbers = "–".join(map(str, dict.fromkeys(ends(sizes))))
    return f"{numbers} {noun}" if numbers == "1" else f"{numbers} {noun}s"


def node_counts(sizes: Sequence[int]) -> str:
    """Return a text such as "3, 5–7 nodes" for ascending sizes."""
    starts = [size for size in sizes if size - 1 not in sizes]
    stops = [size for size in sizes if size + 1 not in sizes]
    whole = counted(range(sizes[0], sizes[-1] + 1), "node")
    if len(starts) == 1:
        return whole
    if len(starts) > MAX_SPANS:
        return f"{whole} ({len(sizes)} of these sizes)"
    spans = (str(a) if a == b else f"{a}–{b}" for a, b in zip(starts, stops, strict=True))
    return f"{', '.join(spans)} nodes"


def step_limit(max_steps: int | None) -> str:
    return "" if max_steps is None else f", at most {max_steps:,} steps"


def drawn_bounds(sizes: Sequence[int], max_steps: int | None) -> str:
    graph = f"a connected graph of {node_counts(sizes)}"
    return Coverage("each run", graph + step_limit(max_steps))


def refused_note(graphs: str = "some graphs") -> str:
    return f"skipped {graphs} that the function refuses"


class Peaks(NamedTuple):
    """The largest sizes that a pub/sub protocol's data has reached, in one run or in several.

    These differ from run to run, so a sweep stores them in columns of these names, not as facts.
    """

    longest_queue: int  # of one broker for one subscriber
    highest_version: int  # a subscriber's sequence number; 0 if the protocol has none
    filters: int  # that one subscriber had at once
    events: int
    moves: int

    def describe(self) -> str:
        # Leave out `moves`. It counts actions, so it can exceed the moves that the user asked for.
        return (
            f"queues up to {self.longest_queue:,}, versions up to {self.highest_version:,}, and at"
            f" most {plural(self.filters, 'filter')} per subscriber and"
            f" {plural(self.events, 'event')} in a run"
        )
