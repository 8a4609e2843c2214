"""Verify that swapping two node names maps a network to itself, and apply the swap to states.

Symmetry reduction needs both. Every link, move, fault budget, slot and initial state must have its
image in the network.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Sequence
from dataclasses import replace
from functools import partial
from inspect import getclosurevars, isfunction
from itertools import product
from typing import Any

from roamcheck.model.compiler.budget import FaultBudget
from roamcheck.model.compiler.channels import append_unordered
from roamcheck.model.compiler.faults.changes import move_input_slot
from roamcheck.model.compiler.faults.crashes import REMAINING as CRASHES
from roamcheck.model.compiler.faults.disconnects import REMAINING as DISCONNECTS
from roamcheck.model.compiler.layout import BUDGET, ORIGIN, RestartOrigin, SlotName
from roamcheck.model.compiler.network_layout import NetworkLayout, slot_label
from roamcheck.model.network import Move, Partition
from roamcheck.model.support.text import stable_str
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.values.identity import identity, is_same

from .applicability import SymmetryUnavailable
from .orbits import asymmetry, shortened
from .renaming import Swap

UNIFORM_HINT = "treat all nodes of a group alike, or leave the special one out of it"


class Automorphism:
    """A swap, applied to whole states. Raises ModelError unless it maps the network to itself."""

    def __init__(self, layout: NetworkLayout, swap: Swap) -> None:
        """Match each link, move, fault counter, slot and initial state with its image.

        `moves`, `slots` and each list in `key_indices` (one per fault budget) map an index to the
        index of its image. `origins` does so for the initial states to which restarted nodes
        return.
        """
        self.layout = layout
        self.swap = swap
        self.functions: dict[int, Any] = {}  # `id` of a move's function -> its image
        self.origins: dict[RestartOrigin, RestartOrigin] = {}
        # The channels that may reorder messages, and so are stored sorted.
        self.unordered = set() if layout.policy.is_fifo else {*layout.channels}
        self.require_invariant_links()
        net = layout.net
        # A list or tuple among the moves is a sequence. A single move is a sequence of one.
        self.moves = self.match([m if isinstance(m, list | tuple) else [m] for m in net.moves])
        # The repeatable moves need images too. No state holds their indices, so the mapping is not
        # kept.
        for repeatable in (layout.may, net.settles, [net.on_rest] if net.on_rest else []):
            self.match([[move] for move in repeatable])
        for timer in net.background:
            if swap(timer) not in net.background:
                example = f"background has {timer}, but not {swap(timer)}"
                raise asymmetry(swap, example, UNIFORM_HINT)
        budgets = layout.losses, layout.duplicates, layout.disconnects, layout.crashes
        self.key_indices = {budget.name: self.match_keys(budget) for budget in budgets}
        self.slots = [*map(self.slot_image, layout.names)]
        self.match_initial_states()

    def value(self, slot: int, value: Any) -> Any:
        """Return the image of a slot's value, which belongs in `self.slots[slot]`."""
        name = self.layout.names[slot]
        # These slots refer to moves, fault counters or initial states by index, not by name.
        if name == BUDGET:
            return replace(
                value,
                moves=tuple(sorted(self.moves[move] for move in value.moves)),
                losses=self.counters("losses", value.losses),
                duplicates=self.counters("duplicates", value.duplicates),
            )
        if name == CRASHES:
            return self.counters("crashes", value)
        if name == DISCONNECTS:
            return self.counters("disconnects", value)
        if name == ORIGIN:
            return self.origins[value]
        image = self.swap(value)
        # An unordered channel is stored sorted, and renaming may change the order.
        return append_unordered((), image) if name in self.unordered else image

    def state(self, state: Sequence[Any]) -> tuple[Any, ...]:
        """Return the image of a state, which may lack its last slot, ORIGIN."""
        # A swap is its own inverse, so `slots` also says where each new value comes from.
        return tuple(self.value(slot, state[slot]) for slot in self.slots[: len(state)])

    def slot_image(self, name: SlotName) -> int:
        """Return the index of the renamed slot. Raises ModelError if the network lacks it."""
        # A pair names a channel. Other tuples begin with a tag, as in ("blocked", u, v).
        # The tag is never renamed, even if a node has the same name.
        is_tagged = isinstance(name, tuple) and len(name) != 2
        image = (name[0], *self.swap(name[1:])) if is_tagged else self.swap(name)
        if image not in self.layout.slot:
            example = f"the network has {slot_label(name)}, but not {slot_label(image)}"
            raise asymmetry(self.swap, example, UNIFORM_HINT)
        return self.layout.slot[image]

    def require_invariant_links(self) -> None:
        """Raise ModelError unless the swap maps links to links, and synchronous ones likewise."""
        links = {(u, v) for u, peers in self.layout.links.items() for v in peers}
        for keyword, pairs in ("links", links), ("synchronous", self.layout.policy.synchronous):
            for pair in sorted(pairs):
                if self.swap(pair) not in pairs:
                    example = f"{keyword} has {pair}, but not {self.swap(pair)}"
                    raise asymmetry(self.swap, example, UNIFORM_HINT)

    def match_keys(self, budget: FaultBudget) -> list[int]:
        """Return, for each counter of a fault budget, the index of its counterpart.

        Raises SymmetryUnavailable if the budget tells the swapped nodes apart.
        """
        if not budget.is_keyed:
            return [0]
        limits = budget.limits
        # A counter with limit 0 only forbids faults on some nodes or links, and needs no
        # counterpart. Map it to itself. Its symmetry is checked by comparing the limit of each node
        # or link.
        images = [budget.key(self.swap(key)) if limit else key for key, limit in limits.items()]
        places = product(self.layout.nodes, repeat=1 if budget.name == "crashes" else 2)
        if [*map(limits.get, images)] != [*limits.values()] or any(
            budget.limit(*place) != budget.limit(*self.swap(place)) for place in places
        ):
            a, b = sorted(self.swap.names)
            raise SymmetryUnavailable(f"{budget.name} tells {a} and {b} apart")
        return [*map([*limits].index, images)]

    def counters(self, budget: str, value: Any) -> Any:
        """Return the image of what remains of a budget: a number, or one for each key."""
        if not isinstance(value, tuple):
            return value
        return tuple(value[index] for index in self.key_indices[budget])

    def match(self, sequences: Sequence[Sequence[Any]]) -> list[int]:
        """Pair each sequence of moves with its image, and return the index of each move's image.

        The moves are numbered consecutively across all sequences.
        """
        moves: list[Any] = []
        # By the description of a sequence: the positions in `moves` at which such sequences begin.
        starts: dict[Hashable, list[int]] = defaultdict(list)
        for sequence in sequences:
            starts[identity((*map(self.move_key, sequence),))].append(len(moves))
            moves += sequence
        permutation: list[int] = []
        for sequence in sequences:
            candidates = starts[identity(self.swap((*map(self.move_key, sequence),)))]
            if not candidates:
                text = ", then ".join(map(move_text, sequence))
                raise asymmetry(self.swap, f"the move {text} has no counterpart", UNIFORM_HINT)
            # Equal sequences are paired in order, and each serves as an image only once.
            start = candidates.pop(0)
            permutation += range(start, start + len(sequence))
        # A move that is a function must have exactly one image, since its calls are later compared
        # with that image's.
        for move, image in zip(moves, map(moves.__getitem__, permutation), strict=True):
            if callable(move) and self.functions.setdefault(id(move), image) is not image:
                raise SymmetryUnavailable(f"the move {move_text(move)} has several counterparts")
        return permutation

    def move_key(self, move: Any) -> Any:
        """Return a key by which a move is matched with its image.

        Functions cannot be compared. So if the move is a function, the key is the node that it
        reads and the node names bound into it. Each call later verifies the match.
        """
        # A partition is given by the directed links that it cuts, whatever its groups' order.
        if isinstance(move, Partition):
            return frozenset(move.directions())
        if isinstance(move, Move):
            return move
        slot = move_input_slot(self.layout, move)
        names = [v for v in bound_values(move) if type(v) is str and v in self.layout.nodes]
        # A slot whose name is a string is a node's. Otherwise the move reads the environment.
        return (slot if isinstance(slot, str) else None, *names)

    def match_initial_states(self) -> None:
        """Raise unless the image of each initial state is also an initial state.

        The states are compared before any `start` handler runs. Their indices are mapped in
        `origins`, since a restarted node returns to an initial state by index.
        """
        names = [name for name in self.layout.names if name != ORIGIN]
        states = [
            (tuple(slots[name] for name in names), slots.get(ORIGIN, RestartOrigin(0)))
            for slots in self.layout.states_before_start()
        ]
        origins = {identity(state): origin for state, origin in states}
        for state, origin in states:
            image = self.state(state)
            if identity(image) not in origins:
                raise self.initial_mismatch(state, image)
            self.origins[origin] = origins[identity(image)]

    def initial_mismatch(self, state: Sequence[Any], image: Sequence[Any]) -> Exception:
        """Return the error for an initial state whose image is not an initial state.

        If two nodes differ only in the order of their dicts, that is not the user's mistake. The
        error is then SymmetryUnavailable, so that the search goes on without the reduction.
        """
        # The first slot in which the state differs from its image.
        slot = [*map(is_same, state, image)].index(False)
        name, source = (slot_label(self.layout.names[s]) for s in (slot, self.slots[slot]))
        actual, renamed = (
            value.node if isinstance(value, NodeState) else value
            for value in (state[slot], image[slot])
        )
        # A mutable node is stored as several `variants` that differ only in dict order. Any will
        # do.
        if hasattr(actual, "variants") and hasattr(renamed, "variants"):
            first, second = actual.variants[0], renamed.variants[0]
            if first.unordered_digest == second.unordered_digest:
                return SymmetryUnavailable(
                    f"a handler or a property can see the order of the dicts in {name}"
                )
        example = (
            f"{name} starts as {shortened(stable_str(actual))}, but swapping the names in"
            f" {source} gives {shortened(stable_str(renamed))}"
        )
        return asymmetry(self.swap, example)


def bound_values(function: Any) -> list[Any]:
    """Return the values bound into a function: `partial` arguments, defaults and closure cells."""
    if isinstance(function, partial):
        return [*function.args, *function.keywords.values(), *bound_values(function.func)]
    # For a bound method or a callable object, use the attributes of the instance.
    if not isfunction(function):
        return [*getattr(getattr(function, "__self__", function), "__dict__", {}).values()]
    defaults = [*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]
    return [*defaults, *getclosurevars(function).nonlocals.values()]


def move_text(move: Any) -> str:
    return getattr(getattr(move, "func", move), "__name__", None) or stable_str(move)
