"""Hold the state of a large network in a dict, for random runs that do not compile the network.

A slot is created when a step first names it. The usual code for partitions and for crashes within a
handler lists all slots in advance. So this file has its own versions of both.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Any

from roamcheck.model.compiler.execution import Outcome
from roamcheck.model.compiler.faults.cuts import Cuts
from roamcheck.model.compiler.faults.partitions import STATUS, Partitions
from roamcheck.model.compiler.faults.tcp import Tcp
from roamcheck.model.compiler.layout import LANE, Channel, SlotName, has_tag
from roamcheck.model.compiler.steps import Act, SlotValues
from roamcheck.model.interface import Disabled, Value
from roamcheck.model.network import Heal, Move

STANDING: dict[str, Value] = {**Tcp.standing_slots, **Partitions.standing_slots}


class SparseState(dict[Any, Any]):
    """A state as a dict from slot name to value, without the empty slots.

    The first `standing` entries are permanent, such as the nodes. The others hold pending work, the
    oldest first.
    """

    __slots__ = ("standing",)
    standing: int

    def copy(self) -> SparseState:
        state = SparseState(self)
        state.standing = self.standing
        return state

    def pending(self) -> list[Any]:
        """Return the queues that hold something and the flags that are set, the oldest first."""
        return [*islice(self, self.standing, None)]

    def __missing__(self, name: SlotName) -> Any:
        return STANDING.get(name[0], ()) if len(name) == 3 else ()


def is_channel(name: SlotName) -> bool:
    return type(name) is tuple and len(name) == 2


def is_further_lane(name: SlotName) -> bool:
    return type(name) is tuple and len(name) == 3 and name[0].startswith(LANE)


class SlotNames:
    """The set of all slot names that pass `test`. Indexing it returns the name itself."""

    def __init__(self, test: Callable[[Any], bool]) -> None:
        self.test = test

    def __getitem__(self, name: SlotName) -> SlotName:
        return name

    def __contains__(self, name: SlotName) -> bool:
        return self.test(name)


class BusyQueues(SlotNames):
    """The names of the nonempty queues that a property sees, filtered by `test`."""

    def __init__(self, test: Callable[[Any], bool], layout: Any) -> None:
        super().__init__(test)
        self.layout = layout

    def __iter__(self) -> Iterator[Any]:
        rank = self.layout.rank
        names = filter(self.test, self.layout.shown)
        return iter(sorted(names, key=lambda name: (rank[name[-2]], rank[name[-1]], name)))

    def items(self) -> Iterable[tuple[SlotName, Channel]]:
        return ((name, name[-2:]) for name in self)


class SparsePartitions(Partitions):
    """Partitions that a run draws at random, since a large network has too many to list."""

    @property
    def flags(self) -> list[SlotName]:
        return []

    def blocking_flags(self) -> Iterable[SlotName]:
        return BusyQueues(lambda name: has_tag(name, "blocked"), self.layout)

    def act_of(self, move: Move, cause: int) -> Act:
        """Return the function that performs a partition or heal move on a sparse state.

        It wraps the compiler's function, which changes every flag that it is given. So only the
        flags of this move are passed on.
        """
        action = self.move_action(move, cause)
        assert action is not None
        act, (reads, _) = action

        def act_on_flags(slots: SlotValues, message: Any) -> Iterator[Outcome | Disabled]:
            names = reads
            if isinstance(move, Heal):
                names = [STATUS, *(name for name in slots if has_tag(name, "blocked"))]
            for outcome in act({name: slots[name] for name in names}, message):
                if isinstance(outcome, Outcome):
                    yield outcome._replace(values={**slots, **outcome.values})

        return act_on_flags


class SparseCuts(Cuts):
    """Crashes that cut a handler short. `victims` names the nodes that the current step may cut."""

    victims: Sequence[str] = ()

    @property
    def crash_slots(self) -> Mapping[str, list[SlotName]]:  # type: ignore[override]
        return self.crash_slots_of(self.victims)

    def crashing_for(self, nodes: Sequence[str], act: Act) -> Act:
        crashing_copy = self.crashing_copy(lambda slots, message: act(SparseState(slots), message))

        def cut_act(slots: SlotValues, message: Any) -> Iterable[Outcome | Disabled]:
            self.victims = nodes
            return crashing_copy(slots, message)

        return cut_act
