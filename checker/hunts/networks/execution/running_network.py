"""One execution of a user's network: its steps and its properties."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from random import Random
from typing import Any, NamedTuple

from roamcheck.checker.core.live.live_nodes import LiveState
from roamcheck.checker.core.live.local_steps import fire_in_place, has_local_steps
from roamcheck.checker.core.live.sparse import SparseLayout
from roamcheck.checker.core.live.sparse_slots import SparseState
from roamcheck.checker.core.verdicts.failures import NO_EXCEPTION, summarize
from roamcheck.checker.hunts.interface import Failure
from roamcheck.checker.hunts.networks.coverage.totals import Shortfall
from roamcheck.checker.hunts.networks.long_runs import USUAL_ROUNDS
from roamcheck.checker.hunts.networks.monitors.lending import FieldWatch
from roamcheck.checker.hunts.networks.monitors.loops import loop_watches
from roamcheck.checker.hunts.networks.monitors.properties import (
    IN_FLIGHT,
    TOPOLOGY,
    Part,
    RunProperty,
    WatchedProperty,
)
from roamcheck.checker.hunts.networks.monitors.temporal import Obligations, StepProperty, StepWatch
from roamcheck.checker.hunts.networks.runs import (
    DYING,
    MAX_STEPS,
    ON_REST,
    REST,
    FastRun,
    Graph,
    GraphStep,
)
from roamcheck.model.compiler.budget import RENEW
from roamcheck.model.compiler.channels import payload
from roamcheck.model.compiler.cut_offs import CutOffs
from roamcheck.model.compiler.execution import Outcome
from roamcheck.model.compiler.faults.crashes import recovering
from roamcheck.model.compiler.faults.partitions import STATUS
from roamcheck.model.compiler.layout import BUDGET
from roamcheck.model.interface import PropertyKind
from roamcheck.model.network import ALL
from roamcheck.model.text import stable_str
from roamcheck.nodes.errors import HandlerError, RebuildModel
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.learned import RebuildWith
from roamcheck.nodes.recording import BY_BUDGET
from roamcheck.nodes.values.identity import identity
from roamcheck.nodes.violation import Violation

from .actions import Actions, Key

MAX_EXACT_NODES = 8  # in a larger network, a costly invariant is called once in as many steps
LOCAL_ACTIONS = frozenset({"deliver", "timeout", "act"})  # they change no link, and crash no node
QUERIES = {"timeout": "timers", "early": "timers", "act": "actions"}
DOOMED_STEPS = 8  # only a handler that sends can be cut, so a crash waits for one
WHOLE_STARTS = 3  # for each run in which a crash cuts a `start`
UNCUT_ACTIONS = frozenset({"fail", "crash", "split", "mend", "block", "heal", RENEW, ON_REST})


class Doom(NamedTuple):
    """A crash that is to fall within one of the next steps of these nodes; of any, if none."""

    nodes: tuple[str, ...] = ()
    choices: tuple[int, ...] = ()
    steps: int = DOOMED_STEPS


class RunningNetwork(ABC):
    """A run in progress. Once it `has_ended`, no step is enabled.

    Whoever takes its steps does so within `guarding()`.
    """

    default_steps = MAX_STEPS
    guarded_because: str | None = None  # as in `FastRun`

    def __init__(
        self,
        layout: SparseLayout,
        graph: Graph,
        declared: Sequence[RunProperty],
        guarding: Callable[[], AbstractContextManager[None]],
    ) -> None:
        self.layout = layout
        self.graph = graph
        self.guarding = guarding
        self.declared = declared
        self.cut_offs = CutOffs()
        self.actions = Actions(layout)
        self.state = layout.state_before_start()
        self.timed = layout.nodes_with("timers")
        self.synchronous = {name for name, _ in layout.policy.synchronous}
        self.doom: Doom | None = None
        self.termination = [prop for prop in declared if prop.kind is PropertyKind.TERMINATION]
        self.leads_to = [prop for prop in declared if isinstance(prop, Obligations)]
        self.step_watch = StepWatch(layout, (p for p in declared if isinstance(p, StepProperty)))
        properties = [prop for prop in declared if isinstance(prop, WatchedProperty)]
        self.constraint = next((prop for prop in properties if prop.kind is None), None)
        self.at_rest = [prop for prop in properties if prop.kind is PropertyKind.QUIESCENT]
        self.lasting = [prop for prop in properties if prop.kind is PropertyKind.EVENTUALLY_ALWAYS]
        kinds = PropertyKind.EVERY_STATE, PropertyKind.REACHABILITY
        watched = [prop for prop in properties if prop.kind in kinds]
        self.observers = layout.observers
        self.is_large = len(layout.nodes) > MAX_EXACT_NODES
        self.thinned = [prop for prop in watched if self.is_large and prop.is_costly]
        self.loop_watches = loop_watches(self.thinned)
        self.exact = [prop for prop in watched if prop not in self.thinned]
        # To miss a response would raise a false alarm, so the costly ones begin late instead.
        self.postponed = [prop for prop in self.leads_to if self.is_large and prop.is_costly]
        self.followed = [prop for prop in self.leads_to if prop not in self.postponed]
        frequent = [*watched, *(side for prop in self.leads_to for side in prop.sides)]
        frequent += self.lasting if layout.clock else ()
        self.fields = None
        if any(prop.is_costly or prop.is_guarded for prop in frequent):
            self.fields = FieldWatch(prop.analysis for prop in frequent)
        self.has_local_steps = has_local_steps(layout)
        self.is_bounded = bool(self.constraint or layout.capacity)
        self.needs_old_state = self.is_bounded or bool(self.step_watch.properties)
        self.version = 0  # of `state`, which a step may change in place
        self.needs_rest = bool(self.at_rest or self.termination)
        self.calm_from: int | None = None  # the position at which the optional moves were over
        self.unseen: set[Part] = set()  # what has changed since the thinned ones were called
        self.start_choices: tuple[int, ...] = ()
        self.steps: list[GraphStep] = []
        self.failures: list[Failure] = []
        self.false_in_cycle: set[str] = set()
        self.reached: set[str] = set()
        self.judged: set[RunProperty] = set()
        self.rounds = USUAL_ROUNDS  # see `rounds_of`
        self.has_step_limit = False  # from its user. The default one grows with each long pause.
        self.has_aged = False  # whether it has had one
        self.is_kept_young = False
        self.waits: dict[Shortfall, bool] = {}  # whether each wait that it tried had enough steps
        self.first_end = 0  # the position at which it would have ended, but for a `leads_to`
        self.is_prolonged = False  # whether it has gone on where a usual run ends
        self.loop: int | None = None
        self.has_ended = False
        self.is_complete = True
        self.is_out_of_steps = False
        self.is_restless = False  # whether the latest wait for `on_rest` was in vain
        # Whether the constraint has stopped a step in this state, which is then not a final one.
        self.is_cut_off = False
        self.last_cut_off = -1  # the steps before it last did so

    def start(self) -> None:
        """Call `start` on all nodes, as the layout's current script chooses."""
        layout = self.layout
        outcome = None
        try:
            if (outcome := self.starting()) is not None:
                self.state = layout.state_with(outcome, self.state)
        except HandlerError as error:
            self.fail_with(error)
        self.start_choices = tuple(layout.scripts.taken)
        if self.has_ended:
            return
        if outcome is not None:
            self.watch([*self.exact, *self.thinned], None)
            self.step_watch.start(self.state)
            self.judged.update(self.step_watch.properties)
            self.follow_obligations(None)
        if not self.has_ended and (outcome is None or self.is_out_of_bounds(self.state, None)):
            self.has_ended = True
            self.is_complete = False

    def starting(self) -> Outcome | None:
        layout = self.layout
        names = [*layout.nodes]
        try:
            if layout.cuts and not layout.tried(range(1 + WHOLE_STARTS))[0]:
                victims = {*layout.tried(names)}
                for _ in range(int(min(sum(layout.crashes.counters), len(names))) - 1):
                    if not layout.tried((False, True))[0]:
                        break
                    victims.update(layout.tried(names))
                layout.cuts.victims = sorted(victims)
                cut: Sequence[Outcome] = layout.tried(layout.cuts.starts(self.state)[0])
                if cut:
                    return cut[0]
            if (self.observers or self.synchronous) and layout.tried((False, True))[0]:
                # Only these can see the order. A choice for each node would take cubic time.
                Random(bytes(layout.tried(range(16))[0] for _ in range(4))).shuffle(names)
            for order in names, names[::-1]:  # a synchronous receiver may defer in one of them
                for branch in layout.begin_step(self.state).start(order):
                    return branch.outcome()
        except RebuildWith as request:
            layout.learn(request)
            return self.starting()
        return None

    def record(self) -> FastRun:
        is_judged = self.is_complete or self.failures
        of_end = *self.lasting, *self.leads_to, *self.termination
        unchecked = (
            () if is_judged else (*self.at_rest, *(p for p in of_end if p not in self.judged))
        )
        judged = {prop.name for prop in self.judged if prop.matches_nodes}
        if not self.is_complete and all(step == REST for step in self.steps):
            judged.clear()  # the constraint has allowed no step
        is_restless = self.is_restless and not self.failures and self.last_cut_off < 0
        if is_restless:
            judged.difference_update(prop.name for prop in self.lasting)
        return FastRun(
            self.graph,
            tuple(self.steps),
            failures=tuple(self.failures),
            loop=self.loop,
            is_complete=self.is_complete,
            is_out_of_steps=self.is_out_of_steps,
            is_restless=is_restless,
            false_in_cycle=tuple(sorted(self.false_in_cycle)),
            unchecked=tuple(prop.name for prop in unchecked),
            judged=frozenset(judged),
            rounds=self.rounds if self.is_prolonged or self.loop is not None else USUAL_ROUNDS,
            reached=frozenset(self.reached),
            thinned=self.thinned_names(),
            start_choices=self.start_choices,
            longest_pause=self.longest_pause(),
            is_kept_young=self.is_kept_young,
            guarded_because=self.guarded_because,
        )

    @abstractmethod
    def longest_pause(self) -> int: ...

    # ---- steps -----------------------------------------------------------------------------------

    def take(self, step: GraphStep) -> bool:
        """Take a step, and return whether it was enabled."""
        return self.attempt(step[:3], step.choices)

    def attempt(self, key: Key, choices: tuple[int, ...] = ()) -> bool:
        """As `take`. If one outcome is disabled or leaves the constraint, the others are tried."""
        actions = self.actions[key]
        if self.has_ended or not actions:
            return False
        if self.doom is not None and self.attempt_dying(key, self.doom):
            return True
        layout = self.layout
        options: Sequence[Any] = ()
        if (action := key[0].removeprefix(DYING)) in QUERIES:
            options = self.triggers((action, key[1], key[2]))
            if not options:
                return self.has_ended
        is_local = key[0] in LOCAL_ACTIONS and key[1][-1] not in self.synchronous
        if is_local and layout.policy.reports_drops and key[0] == "deliver":
            # If the message is dropped, it is the sender whose handler runs.
            is_local = self.state[key[1][-1]].up and not self.state[("blocked", *key[1])]
        layout.acting = key[1][-1] if is_local else None
        restarts = layout.restarts
        for _ in layout.scripts.runs(choices):
            if self.is_bounded:
                layout.step_calls = []
            layout.trigger = options and layout.tried(options)
            try:
                if is_local and self.has_local_steps and len(actions) == 1:
                    state = self.state.copy() if self.needs_old_state else self.state
                    after = fire_in_place(layout, key, actions[0], state)
                else:
                    after = layout.fire(layout.tried(actions)[0], self.state)
            except HandlerError as error:
                self.catch_up()  # a violation that was missed comes first
                if not self.has_ended:
                    self.steps.append(GraphStep(*key, tuple(layout.scripts.taken), layout.now))
                    self.fail_with(error)
                return True
            if after is None or (action == "settle" and self.is_idle(after)):
                layout.restarts = restarts
                continue
            changed: set[Part] = {IN_FLIGHT}
            if self.observers:
                changed.update(n for n in self.observers if after[n] is not self.state[n])
            if layout.acting is not None:
                changed.add(layout.acting)
            else:
                changed.update(TOPOLOGY, (n for n in layout.nodes if after[n] is not self.state[n]))
            if self.is_bounded and self.cuts_off(after, changed):
                self.is_cut_off = True
                self.last_cut_off = len(self.steps)
                layout.restarts = restarts
                continue
            self.steps.append(GraphStep(*key, tuple(layout.scripts.taken), layout.now))
            self.enter(after, changed)
            return True
        return False

    def attempt_dying(self, key: Key, doom: Doom) -> bool:
        is_spared = key[0] in UNCUT_ACTIONS or key[0].startswith(DYING)
        if key[0] == "lose":  # on a clock, its twin could take a message that is not yet due
            is_spared = self.layout.clock is not None or not self.layout.policy.reports_losses
        if is_spared or (doom.nodes and set(doom.nodes).isdisjoint(key[1])):
            return False
        is_taken = self.attempt((DYING + key[0], key[1], key[2]), doom.choices)
        self.doom = None if is_taken or doom.steps == 1 else doom._replace(steps=doom.steps - 1)
        return is_taken

    def is_idle(self, after: SparseState) -> bool:
        """Return whether a step has changed nothing, which leaves the network at rest."""
        before = self.state
        touched = [name for name in (*after, *before) if after[name] is not before[name]]
        return all(value_form(after[name]) == value_form(before[name]) for name in touched[::-1])

    def cuts_off(self, after: SparseState, changed: Collection[Part]) -> bool:
        """Return whether the latest step leaves the bounds, and note that for its handlers."""
        calls = self.cut_offs.calls("", self.layout.step_calls or ())
        self.cut_offs.made.update(calls)
        if self.is_out_of_bounds(after, changed):
            return True
        self.cut_offs.inside.update(calls)
        return False

    def is_out_of_bounds(self, state: SparseState, changed: Collection[Part] | None) -> bool:
        if self.layout.exceeds_capacity(state):
            return True
        return bool(self.constraint and self.constraint.flag(state, changed))

    def moves_left(self) -> float:
        """Return how many optional moves `concurrent_moves` allows before the next rest."""
        return getattr(self.state[BUDGET], "concurrent_moves", ALL)

    def wants_renewal(self) -> bool:
        is_spent = self.calm_from is None and self.moves_left() < self.layout.net.concurrent_moves
        return is_spent and bool(self.state[BUDGET].at_most)

    def renew(self) -> None:
        """Note that nothing is pending."""
        if self.wants_renewal():
            self.attempt((RENEW, (), ""))

    @abstractmethod
    def is_resting(self) -> bool:
        """Return whether the run has found that nothing is pending in this state."""

    def awaited_timers(self) -> Iterator[Key]:
        """Yield the timeouts that `on_rest` waits for."""
        for name in self.timed:
            for timer in self.offered("timeout", name):
                if timer not in self.layout.net.background:
                    yield "timeout", (name,), timer

    def has_finished_work(self) -> bool:
        return self.is_resting() and not any(self.awaited_timers())

    def triggers(self, key: Key) -> list[Any]:
        """Return the timers or actions that a step names."""
        return [each for each in self.offered(key[0], key[1][0]) if stable_str(each) == key[2]]

    def enter(self, state: SparseState, changed: set[Part]) -> None:
        if self.step_watch.properties:
            self.watch_step(state, changed)
        self.state = state
        self.version += 1
        self.is_cut_off = False
        if (fields := self.fields) is not None:
            if (acting := self.layout.acting) is None:
                fields.forget()
            elif acting not in self.observers and fields.is_unchanged(acting, state[acting].node):
                changed.remove(acting)
        if self.followed:
            self.follow_obligations(changed)
        if self.exact:
            self.watch(self.exact, changed)
        if self.thinned:
            self.unseen |= changed
            if self.has_ended:  # they may have failed in the same step
                self.watch(self.thinned, None)
            for watch in self.loop_watches:
                if not self.has_ended and watch.suspects(state, changed):
                    self.watch([watch.prop], None)
            if not len(self.steps) % len(self.layout.nodes):
                self.catch_up()

    def sampled(self) -> list[WatchedProperty]:
        """Return the thinned properties that no `LoopWatch` follows."""
        followed = [watch.prop for watch in self.loop_watches if watch.has_seen_all]
        return [prop for prop in self.thinned if prop not in followed]

    def thinned_names(self) -> frozenset[str]:
        """Return the properties of which this run may have missed a brief violation."""
        return frozenset(prop.name for prop in (*self.sampled(), *self.postponed))

    def offered(self, action: str, name: str) -> list[Any]:
        """Return a node's timers for "timeout", or its actions for "act", in a fixed order."""
        try:
            return sorted(self.layout.listed(QUERIES[action], self.state[name]), key=stable_str)
        except HandlerError as error:  # in the model, the step that asks for them raises it
            if not self.has_ended:
                self.steps.append(
                    GraphStep(
                        "timeout" if action == "early" else action, (name,), time=self.layout.now
                    )
                )
                self.fail_with(error)
            return []

    def kind_of(self, item: Any) -> str:
        """Return the tag or class of a queued message."""
        return self.cut_offs.subject("receive", [payload(item)])

    def pending(self) -> list[Any]:
        return self.actions.pending_work(self.state)

    def due_moves(self) -> list[Key]:
        """Return the moves that fairness requires, once they are enabled."""
        due = [self.actions.once[index] for index in self.state[BUDGET].moves]
        if self.layout.crashes:
            due += [("recover", (n,), "") for n in self.layout.nodes if self.state[recovering(n)]]
        if self.layout.net.partitions and self.state[STATUS][1] & BY_BUDGET:
            due.append(("mend", (), ""))
        return due

    # ---- properties ------------------------------------------------------------------------------

    def fail_with(self, error: HandlerError) -> None:
        self.failures.append(Failure(NO_EXCEPTION, Violation(summarize(error))))
        self.has_ended = True

    def watch(
        self, properties: Iterable[WatchedProperty], changed: Collection[Part] | None
    ) -> None:
        """Call the properties in this state, and end the run if one is violated."""
        if self.failures and any(each.property == NO_EXCEPTION for each in self.failures):
            return
        for prop in properties:
            self.judged.add(prop)
            if prop.name in self.reached or not (flag := prop.flag(self.state, changed)):
                continue
            if prop.kind is PropertyKind.REACHABILITY:
                self.reached.add(prop.name)
            else:
                self.failures.append(flag)
                self.has_ended = True

    def watch_step(self, after: SparseState, changed: Collection[Part]) -> None:
        for name in sorted(part for part in changed if isinstance(part, str)):
            if violated := self.step_watch.violated(name, self.state[name].node, after[name].node):
                self.failures += [prop.failure() for prop in violated]
                self.has_ended = True
                return

    def follow_obligations(self, changed: Collection[Part] | None) -> None:
        for prop in self.followed:
            prop.update(self.state, changed, len(self.steps), self.layout.now)

    def unanswered(self, position: int) -> list[Failure]:
        """Return the `leads_to` properties that have awaited a response since this position."""
        return [prop.failure() for prop in self.leads_to if prop.waits_since(position)]

    def may_end(self) -> bool:
        """Note that the run is long enough, and return whether its triggers are answered too."""
        self.first_end = self.first_end or len(self.steps)
        return not self.awaits_response()

    def awaits_response(self) -> bool:
        """Triggers may come for ever, so only those count that came before the run could end.

        If a bound ends it sooner, those of the first half of the calm phase have had their time.
        """
        middle = ((self.calm_from or 0) + len(self.steps)) // 2
        return bool(self.leads_to and self.unanswered(max(self.first_end, middle)))

    def catch_up(self) -> None:
        if self.unseen and not self.has_ended:
            self.watch(self.sampled(), self.unseen)
            self.unseen = set()

    # ---- the end ---------------------------------------------------------------------------------

    @abstractmethod
    def settle(self, max_steps: int) -> None:
        """End the run fairly, without further optional moves."""

    def calm_down(self) -> None:
        self.calm_from = len(self.steps)
        if self.postponed and not self.has_ended:
            self.followed = self.leads_to
            self.follow_obligations(None)

    def endless_failures(self, position: int) -> list[Failure]:
        """Return what a fair cycle from this position violates, besides `eventually_always`."""
        return [*self.unanswered(position), *(prop.failure() for prop in self.termination)]

    def watch_cycle(self, position: int, repeat: Callable[[GraphStep], object]) -> None:
        """Go round the cycle from `position` again, and note what `when_quiescent` would say."""
        cycle = [step for step in self.steps[position:] if step != REST]
        stride = len(self.layout.nodes) if self.is_large else 1
        for count, step in enumerate(cycle):
            left = [prop for prop in self.at_rest if prop.name not in self.false_in_cycle]
            if not left or self.failures or self.has_ended:
                return
            if count % stride == 0:
                self.false_in_cycle.update(prop.name for prop in left if self.is_false(prop))
            repeat(step)

    def is_false(self, prop: WatchedProperty) -> bool:
        try:
            return prop.flag(self.state) is not None
        except (RebuildModel, MemoryError):
            raise
        except Exception:  # it was written for a network at rest
            return True

    def stop(self) -> None:
        """End in a state in which nothing has to happen, unless the constraint has stopped it."""
        if self.is_cut_off:
            self.is_complete = False
        elif not self.has_ended:
            self.watch(self.lasting, None)
            self.failures += self.unanswered(len(self.steps))
            self.judged.update(self.leads_to, self.termination)
        self.close()

    def close_settled(self) -> None:
        """End although timers go on, since the liveness properties have held for long enough."""
        self.judged.update(self.lasting, self.leads_to)
        self.close()

    def close(self) -> None:
        self.catch_up()
        self.has_ended = True
        self.is_restless = self.is_restless and not self.has_finished_work()

    def slots(self) -> Iterable[tuple[Any, Any]]:
        """Return the names and values of the slots, with counters in place of a clock's tags."""
        if (clock := self.layout.clock) is None:
            return self.state.items()
        return [(name, clock.with_counters(name, value)) for name, value in self.state.items()]

    def node_forms(self) -> list[Hashable]:
        """Return the states of the nodes, apart from how far their timers have run."""
        return [node_form(self.state[name].with_clocks()) for name in self.layout.nodes]

    def form(self) -> Hashable:
        """Return a key that two states of this run share only if they are the same."""
        slots = frozenset((name, value_form(value)) for name, value in self.slots())
        return slots, *(frozenset(prop.open) for prop in self.leads_to)


def value_form(value: Any) -> Hashable:
    return node_form(value) if isinstance(value, NodeState) else identity(value)


def node_form(state: NodeState) -> Hashable:
    node = state.node
    if not isinstance(node, LiveState):
        return identity(state)
    node.restore()
    attributes = node.live.form()
    # Even without a clock, the model's states tell the durations apart.
    timers = frozenset((name, repr(seconds)) for name, seconds in node.live.timers.items())
    return attributes, timers, state.links, state.up, state.clocks
