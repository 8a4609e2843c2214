"""What the moves of a scenario cost."""

from __future__ import annotations

from dataclasses import dataclass, replace

from roamcheck.model.interface import Disabled
from roamcheck.model.scenario import Scenario
from roamcheck.spec.messages import SubscriberId

FREE = (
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
HEARTBEATS = ("heartbeats-lost", "heartbeats-late")
PERIODS = "periods"


@dataclass(frozen=True, slots=True)
class Budget:
    """What the environment has done and may still do."""

    fired: tuple[str, ...]  # ids of moves, in order of name
    left: tuple[tuple[str, int], ...]  # free budgets: name → how many remain
    # detached by a free client move; may attach anywhere for nothing
    roaming: tuple[SubscriberId, ...] = ()

    def remaining(self, name: str) -> int:
        """How many of the free budget `name` remain."""
        return next((n for key, n in self.left if key == name), 0)

    def spent(self, losses_left: str) -> bool:
        """Every free budget of the environment is used.

        Reading losses-left: a run in which the radio loses less than it may is a run all the same,
        so that losses need not be used up.  Nor need timers run out too early, nor time go on.
        """
        lost = () if losses_left == "not-spent" else ("losses", *HEARTBEATS)
        return not any(n for name, n in self.left if name not in ("repeats", PERIODS, *lost))


@dataclass(frozen=True, slots=True)
class Claim:
    """What a move takes from the budget: one of the scenario's own is due once, after those that it
    follows; a free one costs one of its kind.
    """

    move: str = ""  # the id of one of the scenario's own
    after: tuple[str, ...] = ()
    costs: str = ""  # of a free one: of which kind
    leaves: str = ""  # the subscriber that goes roaming
    lands: str = ""  # the subscriber that is back from there, if it roams

    def __call__(self, budget: Budget) -> Budget | Disabled:
        """What is left then."""
        if self.move:
            if self.move in budget.fired:
                return Disabled(f"{self.move} has not fired yet", permanent=True)
            if missing := [before for before in self.after if before not in budget.fired]:
                return Disabled(f"{self.move} comes after {', '.join(missing)}")
            budget = replace(budget, fired=tuple(sorted((*budget.fired, self.move))))
        elif self.costs:
            if not budget.remaining(self.costs):
                return Disabled(f"free {self.costs} remain", permanent=True)
            left = tuple([(name, n - (name == self.costs)) for name, n in budget.left])
            budget = replace(budget, left=left)
        elif self.lands not in budget.roaming:
            last = not budget.remaining("client-moves")
            return Disabled(f"{self.lands} is on a free client move", permanent=last)
        if self.leaves or self.lands:
            roaming = {*budget.roaming, SubscriberId(self.leaves)} - {self.lands, ""}
            budget = replace(budget, roaming=tuple(sorted(roaming)))
        return budget

    @property
    def writes(self) -> set[tuple[str, str]]:
        """The parts of the budget that it changes."""
        parts = {("move", self.move), ("free", self.costs)}
        return {part for part in parts | {("roams", self.leaves or self.lands)} if part[1]}

    def apart_from(self, other: Claim) -> bool:
        """Neither changes what the other looks at."""
        mine, theirs = ({("move", before) for before in claim.after} for claim in (self, other))
        return not (self.writes & (other.writes | theirs) or other.writes & mine)


def free_budget(scenario: Scenario) -> tuple[tuple[str, int], ...]:
    """The free budgets that the scenario grants; publications no more than there are events."""
    reserved = {move.event for move in scenario.moves}
    events = sum(event.name not in reserved for event in scenario.events)
    granted = {name: getattr(scenario.free, name.replace("-", "_")) for name in FREE}
    granted["publish"] = min(granted["publish"], events)
    if scenario.overlay is not None:
        rules = scenario.overlay
        granted |= zip(HEARTBEATS, (rules.lost, rules.late), strict=True)
        granted[PERIODS] = rules.periods or 0
    return tuple((name, n) for name, n in granted.items() if n)
