"""One execution of a user's network: its steps, its properties, and its fair end."""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from contextlib import AbstractContextManager
from typing import Any

from roamcheck.checker.core.live.live_nodes import LiveState
from roamcheck.checker.core.live.sparse import SparseLayout, SparseState, is_channel
from roamcheck.checker.core.verdicts.failures import NO_EXCEPTION, summarize
from roamcheck.checker.hunts.interface import Failure
from roamcheck.model.compiler.faults.crashes import recovering
from roamcheck.model.compiler.layout import BUDGET
from roamcheck.model.interface import PropertyKind
from roamcheck.model.text import stable_str
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.values.identity import identity
from roamcheck.nodes.violation import Violation

from .actions import Actions, Key, key_serving
from .long_runs import USUAL_ROUNDS
from .properties import IN_FLIGHT, TOPOLOGY, Part, WatchedProperty
from .runs import REST, FastRun, Graph, GraphStep

MAX_EXACT_NODES = 8  # in a larger network, a costly invariant is called once in as many steps
COMPARED_ROUNDS = 8  # while all is well, a long run looks for a repeated state once in so many
LOCAL_ACTIONS = frozenset({"deliver", "timeout", "act"})  # they change no link, and crash no node
QUERIES = {"timeout": "timers", "act": "actions"}


class RunningNetwork:
    """A run in progress. Once it `has_ended`, no step is enabled.

    Whoever takes its steps does so within `guarding()`.
    """

    def __init__(
        self,
        layout: SparseLayout,
        graph: Graph,
        properties: Sequence[WatchedProperty],
        guarding: Callable[[], AbstractContextManager[None]],
    ) -> None:
        self.layout = layout
        self.graph = graph
        self.guarding = guarding
        self.actions = Actions(layout)
        self.state = layout.state_before_start()
        self.timed = [name for name in layout.nodes if layout.has_handler(name, "timers")]
        self.constraint = next((prop for prop in properties if prop.kind is None), None)
        self.at_rest = [prop for prop in properties if prop.kind is PropertyKind.QUIESCENT]
        self.lasting = [prop for prop in properties if prop.kind is PropertyKind.EVENTUALLY_ALWAYS]
        kinds = PropertyKind.EVERY_STATE, PropertyKind.REACHABILITY
        watched = [prop for prop in properties if prop.kind in kinds]
        is_large = len(layout.nodes) > MAX_EXACT_NODES
        self.thinned = [prop for prop in watched if is_large and prop.is_costly]
        self.exact = [prop for prop in watched if prop not in self.thinned]
        self.unseen: set[Part] = set()  # what has changed since the thinned ones were called
        self.start_choices: tuple[int, ...] = ()
        self.steps: list[GraphStep] = []
        self.failures: list[Failure] = []
        self.reached: set[str] = set()
        self.judged: set[WatchedProperty] = set()
        self.rounds = USUAL_ROUNDS  # see `rounds_of`
        self.is_prolonged = False  # whether it has gone on where a usual run ends
        self.loop: int | None = None
        self.has_ended = False
        self.is_complete = True
        self.is_out_of_steps = False
        # Whether the constraint has stopped a step in this state, which is then not a final one.
        self.is_cut_off = False
        self.last_cut_off = -1  # the steps before it last did so

    def start(self, choices: tuple[int, ...]) -> None:
        layout = self.layout
        next(layout.scripts.runs(choices))
        try:
            (branch,) = layout.begin_step(self.state).start([*layout.nodes])
            self.state = layout.state_with(branch.outcome(), self.state)
        except HandlerError as error:
            self.fail_with(error)
        self.start_choices = tuple(layout.scripts.taken)
        self.watch([*self.exact, *self.thinned], None)
        if not self.has_ended and self.constraint and self.constraint.flag(self.state):
            self.has_ended = True
            self.is_complete = False

    def record(self) -> FastRun:
        is_judged = self.is_complete or self.failures
        unchecked = () if is_judged else (*self.at_rest, *self.lasting)
        judged = {prop.name for prop in self.judged if prop.matches_nodes}
        if not self.is_complete and all(step == REST for step in self.steps):
            judged.clear()  # the constraint has allowed no step
        return FastRun(
            self.graph,
            tuple(self.steps),
            failures=tuple(self.failures),
            loop=self.loop,
            is_complete=self.is_complete,
            is_out_of_steps=self.is_out_of_steps,
            unchecked=tuple(prop.name for prop in unchecked),
            judged=frozenset(judged),
            rounds=self.rounds if self.is_prolonged or self.loop is not None else USUAL_ROUNDS,
            reached=frozenset(self.reached),
            thinned=frozenset(prop.name for prop in self.thinned),
            start_choices=self.start_choices,
        )

    # ---- steps -----------------------------------------------------------------------------------

    def take(self, step: GraphStep) -> bool:
        """Take a step, and return whether it was enabled. REST waits until nothing is pending."""
        if step.action == REST.action:
            return self.drain()
        return self.attempt(step[:3], step.choices)

    def attempt(self, key: Key, choices: tuple[int, ...] = ()) -> bool:
        """As `take`. If one outcome is disabled or leaves the constraint, the others are tried."""
        actions = self.actions[key]
        if self.has_ended or not actions:
            return False
        layout = self.layout
        options: Sequence[Any] = ()
        if key[0] in QUERIES:
            listed = self.offered(key[0], key[1][0])
            options = [option for option in listed if stable_str(option) == key[2]]
            if not options:
                return self.has_ended
        for _ in layout.scripts.runs(choices):
            layout.trigger = layout.tried(options)
            try:
                after = layout.fire(layout.tried(actions)[0], self.state)
            except HandlerError as error:
                self.catch_up()  # a violation that was missed comes first
                if not self.has_ended:
                    self.steps.append(GraphStep(*key, tuple(layout.scripts.taken)))
                    self.fail_with(error)
                return True
            if after is None:
                continue
            changed: set[Part] = {IN_FLIGHT, *layout.observers}
            if key[0] in LOCAL_ACTIONS:
                changed.add(key[1][-1])
            else:
                changed.update(TOPOLOGY, (n for n in layout.nodes if after[n] is not self.state[n]))
            if self.constraint and self.constraint.flag(after, changed):
                self.is_cut_off = True
                self.last_cut_off = len(self.steps)
                continue
            self.steps.append(GraphStep(*key, tuple(layout.scripts.taken)))
            self.enter(after, changed)
            return True
        return False

    def enter(self, state: SparseState, changed: set[Part]) -> None:
        self.state = state
        self.is_cut_off = False
        if self.exact:
            self.watch(self.exact, changed)
        if self.thinned:
            self.unseen |= changed
            if self.has_ended or not len(self.steps) % len(self.layout.nodes):
                self.watch(self.thinned, self.unseen)
                self.unseen = set()

    def offered(self, action: str, name: str) -> list[Any]:
        """Return a node's timers for "timeout", or its actions for "act", in a fixed order."""
        try:
            return sorted(self.layout.listed(QUERIES[action], self.state[name]), key=stable_str)
        except HandlerError as error:  # in the model, the step that asks for them raises it
            if not self.has_ended:
                self.steps.append(GraphStep(action, (name,)))
                self.fail_with(error)
            return []

    def pending(self) -> list[Any]:
        return self.layout.pending(self.state)

    def due_moves(self) -> list[Key]:
        """Return the moves that fairness requires, once they are enabled."""
        due = [self.actions.once[index] for index in self.state[BUDGET].moves]
        if self.layout.crashes:
            due += [("recover", (n,), "") for n in self.layout.nodes if self.state[recovering(n)]]
        return due

    # ---- properties ------------------------------------------------------------------------------

    def fail_with(self, error: HandlerError) -> None:
        self.failures.append(Failure(NO_EXCEPTION, Violation(summarize(error))))
        self.has_ended = True

    def watch(
        self, properties: Iterable[WatchedProperty], changed: Collection[Part] | None
    ) -> None:
        """Call the properties in this state, and end the run if one is violated."""
        if any(failure.property == NO_EXCEPTION for failure in self.failures):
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

    def catch_up(self) -> None:
        if self.unseen and not self.has_ended:
            self.watch(self.thinned, self.unseen)
            self.unseen = set()

    def has_timers(self) -> bool:
        return any(self.offered("timeout", name) for name in self.timed)

    def rest(self) -> None:
        """Note that no pending slot can be served."""
        self.catch_up()
        if self.has_ended or self.steps[-1:] == [REST]:
            return
        if self.at_rest and not self.is_cut_off and not self.has_timers():
            self.watch(self.at_rest, None)
        if not self.has_ended:
            self.steps.append(REST)

    # ---- the end ---------------------------------------------------------------------------------

    def drain(self, max_steps: float = float("inf")) -> bool:
        """Serve the pending slots in turn, and return whether the network has come to rest.

        A message crosses any network in as many turns as it has nodes. After several times that,
        the timers and moves must not wait any longer.
        """
        for _ in range(20 + 4 * len(self.layout.nodes)):
            before = self.state
            self.is_cut_off = False
            for slot in self.pending():
                if len(self.steps) >= max_steps:
                    return False
                self.attempt(key_serving(slot))
            if self.has_ended:
                return False
            if self.state is before:
                self.rest()
                return True
        return False

    def settle(self, max_steps: int) -> None:
        """End the run fairly, in rounds that serve what is pending and fire each timer once.

        `eventually_always` fails only in a final state or on a cycle of rounds, never by patience.
        """
        seen: dict[Hashable, tuple[int, int]] = {}  # by state: its round, and the steps so far
        failing: list[list[Failure]] = []  # by round
        good_rounds = 0
        # A long run may meet a bound first. It has then settled if it has this many good rounds.
        enough = USUAL_ROUNDS
        while not self.has_ended and len(self.steps) < max_steps:
            is_resting = self.drain(max_steps)
            if any(map(self.attempt, self.due_moves())):
                good_rounds = 0
                seen.clear()
                continue
            if is_resting and not self.has_timers():
                return self.stop()
            if self.has_ended or (not is_resting and len(self.steps) >= max_steps):
                break
            failed = [flag for prop in self.lasting if (flag := prop.flag(self.state))]
            good_rounds = good_rounds + 1 if is_resting and not failed and not self.at_rest else 0
            if good_rounds >= self.rounds:
                return self.close_settled()
            self.is_prolonged |= good_rounds >= USUAL_ROUNDS
            if failed and self.is_prolonged:  # a relapse, which may come again after as long
                enough = len(failing) + 1
            is_well = good_rounds > USUAL_ROUNDS and not any(failing[USUAL_ROUNDS:])
            if is_well and good_rounds % COMPARED_ROUNDS:
                failing.append(self.fire_timers(max_steps, is_resting))
                continue
            form = self.form()
            if form in seen and len(self.steps) < max_steps:
                first, position = seen[form]
                if self.last_cut_off >= position:  # the cycle passes over a step that is enabled
                    break
                if is_resting and self.are_timers_idle(position):
                    return self.stop()
                return self.close_cycle(position, failing[first:], is_resting)
            seen[form] = len(failing), len(self.steps)
            failing.append(failed + self.fire_timers(max_steps, is_resting))
        if good_rounds >= enough:
            return self.close_settled()
        self.catch_up()
        self.is_complete &= self.has_ended
        self.is_out_of_steps = not self.has_ended and len(self.steps) >= max_steps
        return self.close()

    def fire_timers(self, max_steps: int, is_resting: bool) -> list[Failure]:
        """In a long run, also return what a timeout breaks, which the round may repair again."""
        watched = self.lasting if self.rounds > USUAL_ROUNDS else ()
        failed = []
        for name in self.timed:
            for timer in self.offered("timeout", name):
                if len(self.steps) < max_steps and self.attempt(("timeout", (name,), timer)):
                    failed += [flag for prop in watched if (flag := prop.flag(self.state, {name}))]
                    # Otherwise its messages could keep the next peer timer waiting in each round.
                    is_resting = is_resting and self.drain(max_steps)
        return failed

    def are_timers_idle(self, position: int) -> bool:
        """Return whether the cycle from `position` has only timeouts that change nothing."""
        cycle = [step for step in self.steps[position:] if step != REST]
        if any(step.action != "timeout" or step.choices for step in cycle):
            return False
        state, length, form = self.state, len(self.steps), self.form()
        is_idle = all(self.take(step) and self.form() == form for step in cycle)
        if not self.has_ended:
            self.state = state
            del self.steps[length:]
        if is_idle:
            del self.steps[position:]
            self.watch(self.at_rest, None)
        return is_idle

    def stop(self) -> None:
        """End in a state in which nothing has to happen, unless the constraint has stopped it."""
        if self.is_cut_off:
            self.is_complete = False
        elif not self.has_ended:
            self.watch(self.lasting, None)
        self.close()

    def close_cycle(self, position: int, failing: list[list[Failure]], is_resting: bool) -> None:
        """End in the cycle from `position`. `failing` has the failures of each of its rounds."""
        failures = {failure.property: failure for failed in failing for failure in failed}
        # A channel that reorders may have passed over one of its messages in each round.
        is_fair = self.layout.policy.is_fifo or not any(map(is_channel, self.pending()))
        if failures and not self.has_ended and (is_fair or is_resting):
            self.failures += failures.values()
            self.loop = position
        elif failures:
            self.is_complete = False
        self.judged.update(prop for prop in self.lasting if prop.name not in failures)
        self.close()

    def close_settled(self) -> None:
        """End although timers go on, since the liveness properties have held for long enough."""
        self.judged.update(self.lasting)
        self.close()

    def close(self) -> None:
        self.catch_up()
        self.has_ended = True

    def form(self) -> Hashable:
        """Return a key that two states of this run share only if they are the same."""
        state = self.state
        values = [
            (name, node_form(value) if type(value) is NodeState else identity(value))
            for name, value in state.items()
        ]
        return frozenset(values)


def node_form(state: NodeState) -> Hashable:
    node = state.node
    if not isinstance(node, LiveState):
        return identity(state)
    node.restore()
    return node.live.form(), frozenset(node.live.timers), state.links, state.up
