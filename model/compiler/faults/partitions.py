"""Model network partitions, which silently block messages in one or both directions.

A partition has one of two causes: a `Partition` move that the user lists, or the budget
`Network(partitions=N)`, which tries every split of the nodes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property, partial
from itertools import combinations
from typing import ClassVar

from roamcheck.model.compiler.channels import Arrival
from roamcheck.model.compiler.execution import Outcome
from roamcheck.model.compiler.layout import Accesses, Channel, SlotName
from roamcheck.model.compiler.moves import move_label
from roamcheck.model.compiler.steps import Act, SlotValues, StepFactory
from roamcheck.model.compiler.user_code import property_functions
from roamcheck.model.interface import Disabled, Step, StepKind, Value
from roamcheck.model.network import Heal, Move, Network, Partition, Property
from roamcheck.nodes.analysis.annotations import resolved_parameters
from roamcheck.nodes.analysis.field_reads import node_reads
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.guards.lint import Mentions
from roamcheck.nodes.learned import Learned
from roamcheck.nodes.recording import BY_BUDGET, BY_MOVE, blocked_by

from .base import Fault, at_most, used_up

STATUS = ("partitions",)  # the remaining budget, and the causes of the current partitions
BUDGETED = ("budget", "partitions")
MAX_SPLIT_NODES = 10  # n nodes have about 1.5 × 2^n splits


class Partitions(Fault):
    standing_slots: ClassVar[Mapping[str, Value]] = {"blocked": 0}

    @staticmethod
    def assumption(net: Network, learned: Learned) -> str | None:
        ending = "which heals" if net.partitions == 1 else "one at a time, and each heals"
        count = at_most(net.partitions, "partition", "partitions")
        return f"{count} (symmetric or one-way), {ending}" if net.partitions else None

    @cached_property
    def splits(self) -> list[Partition]:
        """The partitions from which the budget may choose; none without a budget."""
        return [*all_splits(self.layout.participants)] if self.net.partitions else []

    @cached_property
    def flags(self) -> list[SlotName]:
        """The slot ("blocked", sender, receiver) of each direction that can be blocked."""
        return sorted({flag for move in self.partitions() for flag in self.flags_of(move)})

    def partitions(self) -> list[Partition]:
        scripted = [move for move in self.net.all_moves() if isinstance(move, Partition)]
        return [*scripted, *self.splits]

    @cached_property
    def is_watched(self) -> bool:
        """Whether a property may read `net.blocked`, and so see blocked pairs that have no link.

        The answer comes from the properties' source code, since the slots must be fixed before any
        property runs.
        """
        return any(map(may_read_blocked, filter(None, property_functions(self.net))))

    @cached_property
    def has_all_flags(self) -> bool:
        pairs = {pair for move in self.partitions() for pair in move.directions()}
        return len(pairs) == len(self.flags)

    def blocking_flags(self) -> Iterable[SlotName]:
        if not self.has_all_flags:
            raise ModelError("net.blocked is read indirectly; write `net.blocked` in the property")
        return self.flags

    def flags_of(self, move: Partition) -> list[SlotName]:
        """Return the slots of the directions that a partition blocks."""
        peers = self.layout.possible_peers
        return [("blocked", u, v) for u, v in move.directions() if v in peers[u] or self.is_watched]

    def slots(self) -> Mapping[SlotName, Value]:
        """Return the initial slots: one per direction, with a bit for each cause that blocks it.

        The further slot STATUS holds (budget left, active causes).
        """
        return {**dict.fromkeys(self.flags, 0), STATUS: (self.net.partitions, 0)}

    def move_action(self, move: Move, cause: int = BY_MOVE) -> tuple[Act, Accesses] | None:
        """Return the function and the accessed slots of a `Partition` or `Heal`; else None.

        `cause` is the bit that it sets or clears: BY_MOVE for a listed move, BY_BUDGET for the
        `partitions` budget.
        """
        if isinstance(move, Partition):
            return partial(block, cause), ([STATUS, *self.flags_of(move)], [])
        if isinstance(move, Heal):
            return partial(heal, cause), ([STATUS, *self.flags], [])
        return None

    def steps(self, factory: StepFactory) -> Iterator[Step]:
        """Yield the budget's steps: an optional one for each split, and a fair one that heals."""
        for move in (*self.splits, Heal()) if self.splits else ():
            action, arguments = move_label(move)
            # A MAY step need never happen. An ENVIRONMENT step is fair, so each partition heals.
            kind = StepKind.ENVIRONMENT if isinstance(move, Heal) else StepKind.MAY
            # This is a pair (function, accessed slots). BY_BUDGET keeps the budget's partitions
            # apart from those of the listed moves.
            implementation = self.move_action(move, BY_BUDGET)
            assert implementation is not None
            yield from factory.make_steps(action, (*arguments, BUDGETED), kind, *implementation)

    def reads(self, purpose: str, u: str, v: str) -> Iterable[SlotName]:
        """Return the slot that says whether u to v is blocked, for a delivery or a link change."""
        return [("blocked", u, v)] if purpose in ("deliver", "relink") else []

    def arrive(self, slots: SlotValues, channel: Channel, arrival: Arrival) -> Arrival | Disabled:
        """Mark the arrival as blocked if a partition covers its channel."""
        if causes := slots.get(("blocked", *channel)):
            self.layout.on_disturbed(blocked_by(causes), *channel)
        return arrival._replace(is_blocked=bool(causes))


def may_read_blocked(func: Property) -> bool:
    parameters = [each.name for each in resolved_parameters(func) if each.default is each.empty]
    if "net" not in parameters:
        return False
    reads = node_reads(func, parameters)
    return "blocked" in (Mentions(func) if reads is None else reads.net_attributes)


def block(cause: int, slots: SlotValues, _: object) -> Iterator[Outcome | Disabled]:
    """Block every direction whose slot the step reads.

    `cause` is the bit to set: BY_MOVE or BY_BUDGET. The budget allows one partition at a time.
    STATUS holds the remaining budget and the bits of the current partitions.
    """
    remaining, causes = slots[STATUS]
    if cause == BY_BUDGET and not remaining:
        yield used_up("partitions")
    elif cause == BY_BUDGET and causes & cause:
        yield Disabled("the previous partition has healed")
    else:
        flags = {name: value | cause for name, value in slots.items() if name != STATUS}
        if cause == BY_BUDGET:
            remaining -= 1
        yield Outcome({**flags, STATUS: (remaining, causes | cause)}, {})


def heal(cause: int, slots: SlotValues, _: object) -> Iterator[Outcome | Disabled]:
    """Clear one cause from every blocked direction. Another cause may still block it.

    `cause` is a bit: BY_MOVE or BY_BUDGET. STATUS holds the remaining budget and the bits of the
    current partitions; every other slot holds the bits of one direction.
    """
    remaining, causes = slots[STATUS]
    if causes & cause:
        flags = {name: value & ~cause for name, value in slots.items() if name != STATUS}
        yield Outcome({**flags, STATUS: (remaining, causes & ~cause)}, {})
    else:
        yield Disabled("there is a partition to heal")


def all_splits(nodes: Sequence[str]) -> Iterator[Partition]:
    """Yield each division of the nodes into two groups: symmetric, then one-way."""
    if len(nodes) > MAX_SPLIT_NODES:
        raise ModelError(
            f"partitions supports at most {MAX_SPLIT_NODES} nodes, got {len(nodes)}; list"
            " Partition(...) moves instead"
        )
    groups = [group for size in range(1, len(nodes)) for group in combinations(nodes, size)]
    for one_way in (False, True):
        for group in groups:
            # A symmetric split equals its mirror image, so yield only one of the two.
            if one_way or nodes[0] in group:
                yield Partition(group, [node for node in nodes if node not in group], one_way)
