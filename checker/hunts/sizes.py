"""The sizes that a hunt draws, such as 2–32 nodes."""

from roamcheck.nodes.errors import UsageError


def require_sizes(name: str, sizes: range, limit: int) -> None:
    if not sizes or sizes.step != 1 or sizes[0] < 1 or sizes[-1] > limit:
        raise UsageError(f"--{name}: a hunt takes a number or a range within 1-{limit}")


def ends(sizes: range) -> list[int]:
    return [sizes[0], sizes[-1]]


def counted(sizes: range, noun: str) -> str:
    """Return a text such as "2–32 brokers" or "1 move"."""
    numbers = "–".join(map(str, dict.fromkeys(ends(sizes))))
    return f"{numbers} {noun}" if numbers == "1" else f"{numbers} {noun}s"
