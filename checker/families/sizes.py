"""Validate and format the range of network sizes for random test runs, such as "2–32 nodes"."""

from collections.abc import Sequence

from roamcheck.checker.support.facts import Coverage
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
