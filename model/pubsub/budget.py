"""The remaining moves and fault budgets of a scenario, and what each move consumes."""

from __future__ import annotations

from dataclasses import dataclass, replace

from roamcheck.model.interface import Disabled
from roamcheck.model.scenario import Scenario
from roamcheck.nodes.values.identity import serialized_as
from roamcheck.spec.messages import SubscriberId

FREE_BUDGETS = (
    "publish",
    "client-moves",
    "link-failures",
    "link-changes",
    "broker-moves",
    "merges",
    "crashes",
    "volatile-crashes",
    "losses",
    "repeats",
)
HEARTBEAT_BUDGETS = ("heartbeats-lost", "heartbeats-late")
PERIODS = "periods"


@serialized_as("Budget")
@dataclass(frozen=True, slots=True)
class ScenarioBudget:
    """The listed moves that have fired, and the remaining budgets for free moves."""

    fired: tuple[str, ...]  # move ids, sorted
    left: tuple[tuple[str, int], ...]  # free budgets: name → how many remain
    # Subscribers detached by a free client move; they may attach anywhere at no cost.
    roaming: tuple[SubscriberId, ...] = ()

    def remaining(self, name: str) -> int:
        """Return how many unscripted steps of the kind `name`, such as "crashes", remain."""
        return next((n for key, n in self.left if key == name), 0)

    def spent(self, losses_left: str) -> bool:
        """Return whether the environment has used up every budget that it must use.

        Premature timeouts and periods are always optional. So are losses, unless the reading
        losses-left is "not-spent": an execution with fewer losses than allowed is still complete.
        """
        optional = () if losses_left == "not-spent" else ("losses", *HEARTBEAT_BUDGETS)
        return not any(n for name, n in self.left if name not in ("repeats", PERIODS, *optional))


@dataclass(frozen=True, slots=True)
class MoveCost:
    """The cost of a move: a listed one fires once, after its predecessors; a free one uses a unit
    of its budget.
    """

    move: str = ""  # the id of a listed move
    after: tuple[str, ...] = ()
    free_budget: str = ""  # the budget that a free move uses
    starts_roaming: str = ""  # the subscriber that detaches
    stops_roaming: str = ""  # the subscriber that attaches

    def __call__(self, budget: ScenarioBudget) -> ScenarioBudget | Disabled:
        """Return the budget after paying this cost, or why it cannot be paid.

        A cost with neither `move` nor `free_budget` is the second half of a free client move: a
        subscriber that has detached (is "roaming") attaches again at no charge.
        """
        # A reason states the unmet condition. It is `permanent` if no later state can meet it.
        if self.move:
            if self.move in budget.fired:
                return Disabled(f"{self.move} has not fired yet", permanent=True)
            if missing := [before for before in self.after if before not in budget.fired]:
                return Disabled(f"{self.move} comes after {', '.join(missing)}")
            budget = replace(budget, fired=tuple(sorted((*budget.fired, self.move))))
        elif self.free_budget:
            if not budget.remaining(self.free_budget):
                return Disabled(f"free {self.free_budget} remain", permanent=True)
            left = tuple([(name, n - (name == self.free_budget)) for name, n in budget.left])
            budget = replace(budget, left=left)
        elif self.stops_roaming not in budget.roaming:
            is_exhausted = not budget.remaining("client-moves")
            return Disabled(
                f"{self.stops_roaming} is on a free client move", permanent=is_exhausted
            )
        if self.starts_roaming or self.stops_roaming:
            roaming = {*budget.roaming, SubscriberId(self.starts_roaming)}
            roaming -= {self.stops_roaming, ""}  # an unused field is ""
            budget = replace(budget, roaming=tuple(sorted(roaming)))
        return budget

    @property
    def writes(self) -> set[tuple[str, str]]:
        """The parts of the budget that this cost changes."""
        roamer = self.starts_roaming or self.stops_roaming
        parts = (("move", self.move), ("free", self.free_budget), ("roams", roamer))
        return {(kind, name) for kind, name in parts if name}

    def is_independent_of(self, other: MoveCost) -> bool:
        """Return whether neither cost changes a part of the budget that the other reads."""
        own_reads = {("move", before) for before in self.after}
        other_reads = {("move", before) for before in other.after}
        return not (self.writes & (other.writes | other_reads) or other.writes & own_reads)


def free_budget(scenario: Scenario) -> tuple[tuple[str, int], ...]:
    """Return the non-zero limits on unscripted environment steps, as (kind, count) pairs.

    Publications are capped by the events that no scripted move uses.
    """
    reserved = {move.event for move in scenario.moves}
    events = sum(event.name not in reserved for event in scenario.events)
    granted = {name: getattr(scenario.free, name.replace("-", "_")) for name in FREE_BUDGETS}
    granted["publish"] = min(granted["publish"], events)
    if scenario.overlay is not None:
        # A heartbeat overlay also limits lost and delayed heartbeats, and optionally its rounds.
        rules = scenario.overlay
        granted |= zip(HEARTBEAT_BUDGETS, (rules.lost, rules.late), strict=True)
        granted[PERIODS] = rules.periods or 0
    return tuple((name, n) for name, n in granted.items() if n)
