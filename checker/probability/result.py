"""`ProbabilityResult`: how likely each property is to be violated, at one rate of loss."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from roamcheck.checker.audit.report import Audit
from roamcheck.checker.result import PropertyName, property_name
from roamcheck.checker.system import System
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.stats import Stats
from roamcheck.nodes.errors import UsageError

from .mdp import Interval
from .rates import Loss, rates_by_label

PRECISION = 1e-6  # the relative width of an interval that gives six significant digits
ASSUMES = "assumes: "  # begins that line of a system's heading


@dataclass(frozen=True, slots=True)
class PropertyProbability:
    """Bounds on the least and the greatest probability of a violation, over fair schedulers."""

    min_bounds: Interval
    max_bounds: Interval

    @property
    def min(self) -> float:
        """No fair scheduler makes a violation less likely than this."""
        return self.min_bounds.lower

    @property
    def max(self) -> float:
        """No fair scheduler makes a violation more likely than this."""
        return self.max_bounds.upper

    @property
    def is_exact(self) -> bool:
        """Whether `min` and `max` are known to six significant digits."""
        bounds = self.min_bounds, self.max_bounds
        return all(upper - lower <= PRECISION * lower for lower, upper in bounds)

    def to_json(self) -> dict[str, Any]:
        return {
            "min": self.min,
            "max": self.max,
            "min_bounds": [*self.min_bounds],
            "max_bounds": [*self.max_bounds],
            "exact": self.is_exact,
        }


NOTHING_KNOWN = PropertyProbability(Interval(0.0, 1.0), Interval(0.0, 1.0))


@dataclass(frozen=True, kw_only=True)
class ProbabilityResult:
    """The probabilities of one system at one `loss`.

    If the search was bounded, `stats.bounds` names the constraint, and `stats.stopped` the limit.
    """

    system: System  # with random losses in place of its budget
    loss: Loss
    # `no_exception` is listed only if a handler can raise, if it was selected, or if it is alone.
    properties: Mapping[str, PropertyProbability]
    no_exception: PropertyProbability = field(repr=False)
    stats: Stats = field(repr=False)
    skipped: Mapping[str, str] = field(default_factory=dict)  # why each has no probability
    warnings: tuple[str, ...] = ()
    audit: Audit | None = field(default=None, repr=False)

    def __getitem__(self, key: PropertyName) -> PropertyProbability:
        """Return a property's probabilities, given its name or function. Raises UsageError."""
        name = self.system.stored_name(property_name(key))
        if name == NO_EXCEPTION:
            return self.no_exception
        if name in self.skipped:
            raise UsageError(f"{name} has no probability: {self.skipped[name]}")
        if name not in self.properties:
            raise UsageError(f"unknown property {name!r}; choose from {', '.join(self.properties)}")
        return self.properties[name]

    @property
    def assumptions(self) -> list[str]:
        """The phrases that state what the probabilities assume, besides `loss`."""
        lines = (line for line in self.system.heading() if line.startswith(ASSUMES))
        return [phrase for line in lines for phrase in line.removeprefix(ASSUMES).split("; ")]

    def to_json(self) -> dict[str, Any]:
        stats = self.stats
        return {
            **self.system.describe(),
            "loss": rates_by_label(self.loss) if isinstance(self.loss, Mapping) else self.loss,
            "assumes": self.assumptions,
            "properties": {name: each.to_json() for name, each in self.properties.items()},
            "skipped": dict(self.skipped),
            "states": stats.states,
            "transitions": stats.transitions,
            "complete": stats.complete,
            "interrupted": stats.interrupted,
            "stopped": stats.stopped,
            "bounds": stats.bounds,
            "seconds": round(stats.seconds, 3),
            "warnings": [*self.warnings],
            "audit": self.audit and self.audit.to_json(),
        }
