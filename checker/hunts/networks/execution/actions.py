"""Look up the code that executes each step of a random run, such as a delivery or a crash.

A step is named by a `Key`, such as `("deliver", ("a", "b"), "")`. An *action* is a function that
executes the step. It is built on first use, by the code that turns a user's network into a model
(`model/compiler/`). A key can have several actions, for example if the network lists the same move
twice.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Any

from roamcheck.checker.hunts.networks.runs import CRASH_IN_HANDLER, ON_REST, ONE_WAY
from roamcheck.checker.hunts.networks.sparse.layout import SparseAction, SparseLayout
from roamcheck.checker.hunts.networks.sparse.slots import SparseCuts, SparsePartitions, SparseState
from roamcheck.model.compiler.budget import RENEW, BudgetCost
from roamcheck.model.compiler.execution import Outcome
from roamcheck.model.compiler.faults.changes import change_steps, move_input_slot
from roamcheck.model.compiler.faults.crashes import Crashes
from roamcheck.model.compiler.faults.disconnects import Disconnects
from roamcheck.model.compiler.faults.losses import lose
from roamcheck.model.compiler.faults.partitions import STATUS
from roamcheck.model.compiler.faults.renewal import Renewal
from roamcheck.model.compiler.faults.tcp import Tcp
from roamcheck.model.compiler.layout import HALF_OPEN, LANE, SlotName, has_tag, require_node
from roamcheck.model.compiler.moves import action_steps, bound_texts, function_action, move_outcomes
from roamcheck.model.compiler.timers import UntimedTimeouts, expire
from roamcheck.model.compiler.validation import flatten_moves
from roamcheck.model.interface import StepKind
from roamcheck.model.network import (
    Crash,
    Heal,
    Inject,
    LinkDown,
    LinkUp,
    Partition,
    Restart,
    Walk,
    is_bare,
)
from roamcheck.model.support.text import stable_str
from roamcheck.nodes.recording import BY_BUDGET, BY_MOVE

# A step as (action name, nodes, detail). It is a plain tuple, since a network may list thousands.
Key = tuple[str, tuple[str, ...], str]
MOVE_MAKERS: dict[str, Any] = {
    "up": LinkUp,
    "down": LinkDown,
    "walk": Walk,
    "crash": Crash,
    "restart": Restart,
}
SERVING_ACTIONS = {"back": "return", HALF_OPEN: "notice", "wish": "relink", "opening": "learn"}


def key_of(move: Any) -> Key:
    """Return the key of a move that the network lists in `moves` or `may`."""
    if isinstance(move, partial):
        return "call", bound_texts(move), function_action(move)
    if isinstance(move, Walk):
        if move.leaves is None:
            return "up", (move.who, move.joins or move.who), ""
        if move.joins is None:
            return "down", (move.who, move.leaves), ""
        return "walk", (move.who, move.leaves, move.joins), ""
    if isinstance(move, Inject):
        return "inject", (move.to,), stable_str(move.message)
    if isinstance(move, Crash | Restart):
        return "crash" if isinstance(move, Crash) else "restart", (move.who,), ""
    if isinstance(move, Partition | Heal):
        return "heal" if isinstance(move, Heal) else "block", (), ""
    flatten_moves([move])  # raises if `move` is not a valid move
    return "call", (), function_action(move)


def shape_of(move: Any) -> object:
    """Return a value that is equal for moves which call one function with different arguments."""
    return (id(move.func), len(move.args), *move.keywords) if type(move) is partial else id(move)


def key_serving(slot: tuple[str, ...]) -> Key:
    """Return the key of the step that handles an entry of `pending_work`, such as a channel."""
    if len(slot) == 2:
        return "deliver", slot, ""
    detail = slot[1] if len(slot) == 4 else ""
    return SERVING_ACTIONS.get(slot[0], slot[0]), tuple(filter(None, slot[-2:])), detail


def is_connected(state: SparseState, u: str, v: str) -> bool:
    return ("live", u, v) in state or ("live", v, u) in state


class Actions(dict[Key, list[SparseAction]]):
    """Maps a step's key to its actions. The list is empty if the network has no such step."""

    def __init__(self, layout: SparseLayout) -> None:
        self.layout = layout
        net = layout.net
        self.settles = {
            ("settle", f"{function_action(move)} {number}", "", ""): move
            for number, move in enumerate(net.settles)
        }
        self.blocks: dict[Partition, int] = {}
        self.once = [*map(self.numbered_key, layout.moves)]  # the entries of `moves`, by index
        self.optional: dict[Key, list[Any]] = {}  # the explicit entries of `may`, by key
        bare = []
        for move in net.may:
            if is_bare(move):
                bare.append(move)
            else:
                self.optional.setdefault(self.numbered_key(move), []).append(move)
        self.bare = [action for action, make in MOVE_MAKERS.items() if make in bare]
        self.movable = frozenset(net.movable_nodes() if bare else ())
        self.input_slots: dict[object, SlotName] = {}
        keys = *self.once, *self.optional
        named = {name for action, nodes, _ in keys if action != "call" for name in nodes}
        for name in sorted(named - layout.nodes.keys(), key=str):
            require_node(name, layout.nodes, "a move")

    def numbered_key(self, move: Any) -> Key:
        """Return a move's key. Partitions are numbered, since their groups vary with the graph."""
        if isinstance(move, Partition):
            return "block", (), str(self.blocks.setdefault(move, len(self.blocks)))
        return key_of(move)

    def fault_budgets(self) -> dict[str, float]:
        """Return how often each declared fault may happen, by its action."""
        layout = self.layout
        budgets = {
            "lose": sum(layout.losses.counters),
            "repeat": sum(layout.duplicates.counters),
            "early": layout.net.early_timeouts,
            "split": layout.net.partitions,
            "fail": sum(layout.crashes.counters),
            "cut": sum(layout.disconnects.counters),
        }
        return {action: limit for action, limit in budgets.items() if limit}

    def pending_work(self, state: SparseState) -> list[Any]:
        """Return the names of the slots with pending work, such as non-empty channels.

        Work that belongs to no single slot is listed as (action, detail, u, v).
        """
        slots = state.pending()
        if self.layout.lanes == 1:
            return [*slots, *self.settles] if self.settles else slots
        work: list[Any] = [*self.settles]
        for slot in slots:
            if not has_tag(slot, "ended"):
                work.append(slot)
                continue
            for ended in state[slot]:
                actions = ("read", "end") if ended.messages else ("end",)
                if ended.number >= 0:  # otherwise the node has not learned of the connection
                    work += [(action, str(ended.number), *slot[1:]) for action in actions]
        if state[STATUS] and state[STATUS][1]:
            blocked = (name[1:] for name in state if has_tag(name, "blocked"))
            work += [("stall", "", u, v) for u, v in blocked if is_connected(state, u, v)]
        return work

    def __missing__(self, key: Key) -> list[SparseAction]:
        is_call = key[0].removeprefix(CRASH_IN_HANDLER) == "call"
        exists = is_call or all(name in self.layout.nodes for name in key[1])
        found = self[key] = [*self.build(key)] if exists else []
        return found

    def build(self, key: Key) -> Iterable[Any]:
        layout = self.layout
        factory = layout.factory
        ends: Any = key[1]
        if key[0].startswith(CRASH_IN_HANDLER):
            whole = self[key[0].removeprefix(CRASH_IN_HANDLER), ends, key[2]]
            crashing = partial(layout.fault(SparseCuts).crashing_for, self.callable_nodes(key))
            return [action._replace(act=crashing(action.act)) for action in whole]
        if key[0] == RENEW:
            renewed = layout.fault(Renewal).renewed
            return [SparseAction(lambda slots, _: [Outcome(slots, {})], cost=renewed)]
        if key[0] == ON_REST and layout.net.on_rest is not None:  # the driver waits for rest
            return self.move_actions(layout.net.on_rest, None)
        if key[0].startswith(LANE):
            return layout.fault(Tcp).lane_steps(factory, ends, int(key[0].removeprefix(LANE)))
        match key[0]:
            case "deliver" | "lose" | "repeat" if key[2]:
                return [each._replace(ordinal=int(key[2])) for each in self[key[0], ends, ""]]
            case "deliver":
                return factory.deliver(ends)
            case "notice":
                return factory.detect_disconnect(ends, ())
            case "return":
                return factory.return_message(ends)
            case "relink":
                return layout.relink(*ends)
            case "timeout" if layout.clock is not None:
                return [SparseAction(lambda slots, _: expire(layout, slots, ends[0], key[2]))]
            case "timeout" if key[2]:  # all timers of a node share one action
                return self["timeout", ends, ""]
            case "timeout":
                timeouts = UntimedTimeouts(factory, ends[0], layout.on_busy_timer, is_early=False)
                return [SparseAction(timeouts.act)]
            case "early" if layout.net.early_timeouts:
                timeouts = UntimedTimeouts(factory, ends[0], layout.on_busy_timer, is_early=True)
                return [SparseAction(timeouts.act, layout.budget_cost("early"))]
            case "learn":
                return layout.fault(Tcp).learn_steps(factory, ends)
            case "read" | "end":
                *reading, noticing = layout.fault(Tcp).ended_steps(factory, ends, int(key[2]))
                return reading if key[0] == "read" else [noticing]
            case "stall":
                a, b = sorted(ends, key=layout.rank.__getitem__)
                return [SparseAction(partial(layout.fault(Tcp).time_out, a, b))]
            case "settle" if move := self.settles.get(("settle", key[2], "", "")):
                return self.move_actions(move, None)
            case "split" | "mend" if layout.net.partitions:
                return self.splitting(key)
            case "act":
                return action_steps(factory, *ends)
            case "lose" if layout.losses.limit(*ends):
                return lose(factory, ends, layout.losses.cost(*ends))
            case "repeat" if layout.duplicates.limit(*ends):
                return factory.deliver(ends, duplicate=True, cost=layout.duplicates.cost(*ends))
            case "fail" | "recover" if layout.crashes:
                crashes = layout.fault(Crashes)
                act = crashes.crash if key[0] == "fail" else crashes.restart
                may_crash = ends[0] in crashes.crashing_nodes()
                return [SparseAction(partial(act, factory, *ends))] if may_crash else []
            case "cut" if layout.disconnects.limit(*ends) and self.are_participants(ends):
                a, b = [name for name in layout.nodes if name in ends]  # in the compiler's order
                return [SparseAction(partial(layout.fault(Disconnects).disconnect, a, b))]
        return self.moves(key)

    def callable_nodes(self, key: Key) -> list[str]:
        """Return the nodes whose handlers this step may call. These nodes may crash during it."""
        layout = self.layout
        if key[0].removeprefix(CRASH_IN_HANDLER) in (
            "call",
            "settle",
            "relink",
        ):  # these keys do not name all the nodes involved
            return [*layout.nodes]
        return sorted({name for end in key[1] for name in layout.synchronous_closure(end)})

    def splitting(self, key: Key) -> list[SparseAction]:
        side = {*key[1]}
        everyone = {*self.layout.participants}
        if key[0] == "split" and not (side and side < everyone):
            return []
        move = Partition(side, everyone - side, key[2] == ONE_WAY) if side else Heal()
        return [SparseAction(self.layout.fault(SparsePartitions).act_of(move, BY_BUDGET))]

    def are_participants(self, ends: tuple[str, ...]) -> bool:
        return len({*ends}.intersection(self.layout.participants)) == 2

    def moves(self, key: Key) -> Iterable[Any]:
        layout = self.layout
        action, nodes, _ = key
        for index, known in enumerate(self.once):
            if known == key:
                cost = BudgetCost(index, layout.predecessors[index])
                yield from self.move_actions(layout.moves[index], cost)
        optional = self.optional.get(key, [])
        if action in self.bare and len(self.movable.intersection(nodes)) == len(nodes):
            optional = [MOVE_MAKERS[action](*nodes)]
        for move in optional:
            yield from self.move_actions(move, layout.optional_move_cost())

    def is_refused(self, call: Key, state: SparseState) -> bool:
        """Return whether a move's function declines `call`, without the cost of building a step."""
        layout = self.layout
        for move in self.optional[call]:
            slot = self.input_slot(move)
            if not layout.refuses(move, layout.move_argument(slot, state[slot])):
                return False
        return True

    def input_slot(self, move: Any) -> SlotName:
        shape = shape_of(move)
        if shape not in self.input_slots:
            self.input_slots[shape] = move_input_slot(self.layout, move)
        return self.input_slots[shape]

    def move_actions(self, move: Any, cost: BudgetCost | None) -> Iterable[Any]:
        layout = self.layout
        if callable(move):
            return change_steps(
                layout.factory,
                action="",
                arguments=(),
                kind=StepKind.MAY,
                input_slot=self.input_slot(move),
                effect=partial(layout.change_or_guard, move),
                cost=cost,
                max_accesses=([], []),
            )
        if isinstance(move, Partition | Heal):
            return [SparseAction(layout.fault(SparsePartitions).act_of(move, BY_MOVE), cost)]
        if isinstance(move, Inject):
            move = Inject(move.to, layout.pack(move.message))
        return [SparseAction(partial(move_outcomes, layout.factory, move), cost)]
