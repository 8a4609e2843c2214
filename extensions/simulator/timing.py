"""The delays and loss rate of a simulation.

The defaults are assumptions, not measurements: the latency of a local wireless network, and the
disconnect detection time of TCP with keep-alives.
"""

from __future__ import annotations

from dataclasses import asdict, dataclass, replace
from random import Random

from roamcheck.model.support.keywords import explains_keywords
from roamcheck.model.support.percentages import as_rate
from roamcheck.nodes.errors import UsageError

Span = tuple[float, float]  # (low, high) in seconds
DEFAULT_LATENCY = (0.005, 0.05)
DIGITS = 9  # times are compared with declared bounds in nanoseconds


@explains_keywords({"finds_out": "notice", "seconds": "most"})  # the flags of `simulate`
@dataclass(frozen=True, slots=True)
class Timing:
    """The delays of a simulation, in seconds. A pair is a range, sampled uniformly.

    Args:
        latency: The delay of a message, and of a node's other immediate steps. The default is the
            network's `latency`, or else (0.005, 0.05).
        notice: The time until a node detects that a link is down, as `--finds-out` sets it.
        moves: A move happens within this time after it becomes possible.
        loss: The probability of losing a message, as 0.2 or "20%", where the model allows losses.
        retry: In a scenario, the time until an acknowledged link retransmits.
        period: In a scenario, the time between heartbeats.
        most: A run is cut off this long after its start or its latest listed move, as `--seconds`
            sets it.
    """

    latency: Span | None = None
    notice: Span = (0.5, 5.0)
    moves: float = 30.0
    loss: float = 0.0
    retry: float = 1.0
    period: float = 1.0
    most: float = 60.0

    def __post_init__(self) -> None:
        """Validate each field as a range with 0 <= low <= high. Raises UsageError."""
        object.__setattr__(self, "loss", as_rate(self.loss, "Timing: loss"))
        for name, value in asdict(self).items():
            if name == "latency" and value is None:
                continue
            if name in ("latency", "notice"):
                span = value
                expected = "a range (low, high)"
            elif name == "loss":
                span = (value, 1)
                expected = "a probability"
            else:
                span = (value, value)
                expected = "a non-negative number"
            match span:
                case (int() | float() as low, int() | float() as high) if 0 <= low <= high:
                    continue
            raise UsageError(f"Timing: {name} must be {expected}, got {value!r}")

    def within(self, declared: Span | None) -> Timing:
        """Return a copy whose `latency` is set, by default to the model's range `declared`.

        Raises UsageError if the latency does not lie within `declared`.
        """
        low, high = latency = self.latency or declared or DEFAULT_LATENCY
        if declared and (round(low, DIGITS) < declared[0] or round(high, DIGITS) > declared[1]):
            raise UsageError(
                f"--latency must lie within the network's latency, {declared[0]:g}–{declared[1]:g}"
                f" s, got {low:g}–{high:g} s; leave it out, or change Network(latency=...)"
            )
        return replace(self, latency=latency)


def sample(span: Span, rng: Random) -> float:
    """Return a duration drawn uniformly from `span`."""
    return rng.uniform(*span)
