"""Run a user's publish/subscribe protocol over lossy links, and count the events that arrive.

A `Script` gives the moves and publications of one run. In each *turn*, every link delivers or loses
one message.

Messages and timers always take as long as the model allows. The clock advances only when nothing is
due, and at equal times messages come before timers. So without a latency, a timer fires only when
no message can be delivered.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from random import Random
from typing import Any, NamedTuple

from roamcheck.checker.delivery import DeliveryCounts, ScriptStep
from roamcheck.checker.hunts.networks.execution.actions import Key, key_serving
from roamcheck.checker.hunts.networks.execution.launcher import Launcher
from roamcheck.checker.hunts.networks.lossy_runs import FailedRun, ModelRun
from roamcheck.model.compiler.channels import payload
from roamcheck.model.compiler.cut_offs import kind_of
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.compiler.layout import ENVIRONMENT_SLOT, HALF_OPEN
from roamcheck.model.support.text import stable_str
from roamcheck.nodes.snapshot import unpack
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.spec.messages import KINDS

from . import environment as env
from .lossy_network import TOPIC, declared_kinds, is_announced, lossy_network, notes_on
from .nodes import JUDGE, READY, line_of
from .parts import timer_names

EVENT = re.compile(rf"\b(e\d+):{TOPIC}@")
# After this many timeouts in a row that send and deliver nothing, a timer is assumed to await an
# absent peer, and the run no longer waits for it.
SILENT_TIMEOUTS = 20
# The most steps that periodic timers may take in the pause between two steps of the script. This
# suffices for 500 beacons on each link.
PAUSE_STEPS = 20_000
PAUSE_STEPS_PER_NODE = 1_000
# A pause's step limit drops to this value once a run has exceeded it, so that the run ends soon.
RESTLESS_PAUSE_STEPS = 200
BEFORE_SCRIPT = -1  # the position in the script during the first subscriptions
PHANTOM = CodedWarning(
    Code.UNREQUESTED_PROPERTY,
    "a subscriber delivers something that is no published event, which is not counted; a check of"
    " no_phantom shows how",
    "no_phantom",
)


class Timer(NamedTuple):
    deadline: int
    tag: int  # among equal deadlines, the timer that was set first fires first
    key: Key


class PubSubRun(ModelRun):
    declared_kinds = staticmethod(declared_kinds)
    notes_on = staticmethod(notes_on)

    def start(self, model: Any, launcher: Launcher, radio: str) -> None:
        network = lossy_network(model, self.first_parents, [*self.first_brokers], radio)
        # The script was drawn with `Random(seed)`. Another seed keeps the model's choices
        # independent of it.
        self.running = launcher.start(network, self.graph(), Random(f"choices {self.seed}"))
        self.layout = self.running.layout
        self.clock: Any = self.layout.clock
        self.model = model
        self.returns_losses = radio == "detected" and not network.return_lost
        self.relays = {*map(line_of, self.first_parents)}
        names = [*self.first_parents, *self.first_brokers]
        self.periodic = {*timer_names(model.periodic, names), *model.background}
        self.acting_nodes = self.layout.nodes_with("actions")
        self.pause_steps = PAUSE_STEPS + PAUSE_STEPS_PER_NODE * len(self.layout.nodes)
        # Both sets hold message tags. `counted` has the messages already added to `sent`. `tossed`
        # has those for which loss or delivery has been decided.
        self.counted: set[int] = set()
        self.tossed: set[int] = set()
        # Maps a deferred message's tag to the state in which its receiver last deferred it.
        self.deferrals: dict[int, object] = {}
        self.silences = Counter[Key]()
        self.received: dict[str, list[str]] = {name: [] for name in self.first_brokers}

    def parent_of(self, broker: str) -> str | None:
        world: env.World = self.running.state[ENVIRONMENT_SLOT]
        return dict(world.parents)[broker]

    def branch_of(self, broker: str) -> Sequence[str]:
        world: env.World = self.running.state[ENVIRONMENT_SLOT]
        return [b for b in self.first_parents if broker in world.path(b)]

    def counts(self) -> DeliveryCounts:
        """Run the script and return its counts.

        The first subscriptions spread without loss, and their messages are not counted.
        """
        self.require_no_exception()
        rate = self.rate
        self.rate = 0
        for subscriber, broker in self.first_brokers.items():
            self.move(env.attach, subscriber, broker)
            self.await_quiescence(BEFORE_SCRIPT)
        self.await_quiescence(BEFORE_SCRIPT, self.pause)
        self.rate = rate
        self.sent = 0
        self.play()
        self.collect(self.tally_node().recent)
        return self.tally(self.received.values())

    def play(self) -> None:
        """Take each step of the script, and wait for quiescence after it."""
        for position, step in enumerate(self.script()):
            self.perform(position, step)
            self.await_quiescence(position, self.pause)

    # ---- the environment -------------------------------------------------------------------------

    def perform(self, position: int, step: ScriptStep) -> None:
        match step:
            case "publish", publisher, event:
                broker = self.publishers[publisher]
                self.move(env.publish, broker, TOPIC)
                self.origins[f"{event}:{TOPIC}@{broker}"] = broker
            case "detach", subscriber, _ if is_announced(self.model):
                self.move(env.announce, subscriber)
                self.await_quiescence(position)
                # The subscriber departs even if it never called `ready`: a lost message must not
                # change the script.
                self.move(env.depart, subscriber)
            case "detach", subscriber, _:
                self.move(env.detach, subscriber)
            case "link-down", broker, _:
                self.move(env.link_down, broker)
            case name, subject, broker:
                self.move(getattr(env, name), subject, broker)

    def move(self, function: Callable[..., Any], *arguments: str) -> None:
        key = "call", arguments, function.__name__
        actions = self.running.actions
        if key not in actions:
            actions[key] = [*actions.move_actions(partial(function, *arguments), None)]
        if not self.take(key):
            raise FailedRun(f"a node defers the move {function.__name__}({', '.join(arguments)})")
        self.collect(self.tally_node().earlier)

    def tally_node(self) -> Any:
        return self.running.state[JUDGE].node.restore()

    def collect(self, words: Iterable[tuple[str, Any]]) -> None:
        for subscriber, event in words:
            if isinstance(event, str) and event in self.origins:
                self.received[subscriber].append(event)
            elif event != READY:
                self.warnings = (PHANTOM,)

    # ---- time ------------------------------------------------------------------------------------

    def await_quiescence(self, position: int, pause: float = 0) -> None:
        """Run for at least `pause` seconds, and then until only periodic timers are left.

        If either phase takes too many steps, end it early and set `is_restless`. The pause has its
        own limit, `pause_steps`, since a long pause has many periodic timeouts.
        """
        layout = self.layout
        end = layout.now + round(pause * MICROSECONDS)
        first = renewed = self.length
        self.silences.clear()
        while self.length - renewed <= self.max_wait_steps(position, bool(self.clock.durations)):
            if self.take_turn(position):
                continue
            timers = sorted(self.timers())
            if any(self.fire(timer) for timer in timers if timer.deadline <= layout.now):
                continue
            timers = [timer for timer in timers if timer.deadline > layout.now]
            times = [*self.arrivals()]
            is_busy = bool(times) or any(map(self.is_awaited, timers))
            times += [timer.deadline for timer in timers[:1] if is_busy or timer.deadline <= end]
            if not times:
                layout.now = max(layout.now, end)
                return
            layout.now = min(times)
            if layout.now <= end:
                renewed = self.length
                if self.length - first > self.pause_steps:
                    end = layout.now
                    self.pause_steps = RESTLESS_PAUSE_STEPS
                    self.is_restless = True
        self.is_restless = True

    def timers(self) -> Iterator[Timer]:
        for node in self.running.timer_nodes:
            for name, _, tag in self.running.state[node].clocks:
                yield Timer(self.clock.windows[tag].latest, tag, ("timeout", (node,), name))

    def is_awaited(self, timer: Timer) -> bool:
        is_periodic = timer.key[2] in self.periodic
        return not is_periodic and self.silences[timer.key] < SILENT_TIMEOUTS

    def fire(self, timer: Timer) -> bool:
        """Fire a timer, and return whether its node accepts the timeout.

        `silences` counts the timeouts in a row that send and deliver nothing.
        """
        windows = self.clock.windows
        known = len(windows)
        tally = self.running.state[JUDGE].node
        if not self.take(timer.key):
            return False
        queues = {window.slot for window in windows[known:] if window.timer is None}
        if queues.isdisjoint(self.busy_links()) and self.running.state[JUDGE].node is tally:
            self.silences[timer.key] += 1
        else:
            self.silences[timer.key] = 0
        return True

    def arrival(self, sender: str, item: Any) -> int:
        """Return the time at which a queued message arrives.

        A direct message between brokers passes a relay but counts as one hop, so the relay adds no
        time.
        """
        if not self.model.latency or sender in self.relays:
            return 0
        return int(self.clock.windows[item.latest].latest)

    def arrivals(self) -> Iterator[int]:
        """Yield the times at which the messages in flight will arrive."""
        for link in self.busy_links():
            times = (self.arrival(link[0], item) for item in self.running.state[link])
            yield from (time for time in times if time > self.layout.now)

    # ---- messages --------------------------------------------------------------------------------

    def busy_links(self) -> list[Any]:
        """Return each link (sender, receiver) that has queued messages.

        A link is left out if it has failed and the failure is still unnoticed.
        """
        state = self.running.state
        return [slot for slot in state.pending() if len(slot) == 2 and not state[HALF_OPEN, *slot]]

    def take_turn(self, position: int) -> bool:
        """Try each pending step once, and return whether any ran.

        These are deliveries, the noticing of failures, returns of messages, and nodes' actions.
        """
        before = self.length
        others = [key_serving(slot) for slot in self.running.state.pending() if len(slot) != 2]
        for u, v in sorted(self.busy_links()):
            self.serve(position, u, v)
        for key in sorted(others):
            self.take(key)
        for node in self.acting_nodes:
            for action in self.running.offered("act", node):
                self.take(("act", (node,), stable_str(action)))
        self.require_no_exception()
        return self.length > before

    def serve(self, position: int, u: str, v: str) -> None:
        """Deliver or lose the first message from u to v, if it has arrived.

        A message that v defers blocks the later messages, unless the model has `order="any"`.
        Blocked messages still count as sent.
        """
        queue = self.running.state[u, v]
        is_lossy = u not in self.relays and u != v
        for index, item in enumerate(queue):
            if self.arrival(u, item) > self.layout.now:
                return
            if is_lossy and item.latest not in self.counted:
                self.counted.add(item.latest)
                self.sent += 1
            if index:
                if self.model.order != "any":
                    continue
                self.running.state[u, v] = (item, *queue[:index], *queue[index + 1 :])
            if is_lossy and self.rate and item.latest not in self.tossed:
                self.tossed.add(item.latest)
                if self.toss(position, u, v, subject_of(item)):
                    return self.lose(u, v, item)
            if self.deliver(u, v, item):
                return
            self.running.state[u, v] = queue

    def deliver(self, u: str, v: str, item: Any) -> bool:
        """Offer a message to v, and return whether v accepts it.

        A deferred message is offered again only after v's state or the time has changed.
        """
        now = self.layout.now if self.layout.objects.has_clock else None
        situation = self.running.state[v].node, now
        if self.deferrals.get(item.latest) == situation:
            return False
        if self.take(("deliver", (u, v), "")):
            return True
        self.deferrals[item.latest] = situation
        return False

    def lose(self, u: str, v: str, item: Any) -> None:
        """Drop the first message from u to v. If losses are detected, u gets the message back."""
        state = self.running.state
        if self.layout.net.return_lost:  # in the ideal world, the sender learns of it in this step
            if not self.take(("lose", (u, v), "")):
                raise FailedRun(f"{u} defers `returned`, which it cannot do in the ideal world")
        else:  # drop it by hand: the "lose" step costs as much as three deliveries
            self.length += 1
            state[u, v] = state[u, v][1:]
            if not state[u, v]:
                del state[u, v]
        self.lost += 1
        if self.returns_losses and ("back", u, v) in self.layout.slot:
            self.running.state["back", u, v] += (payload(item),)


def subject_of(item: Any) -> str:
    """Return the name of the one event that a message carries, or else the message's kind.

    The result seeds the random choice of loss, so that compared protocols lose the same messages. A
    wrong guess only makes their losses less alike.
    """
    message = unpack(payload(item))
    with suppress(Exception):  # a model's `__repr__` may raise
        events: set[str] = {*EVENT.findall(repr(message))}
        if len(events) == 1:
            return events.pop()
    return KINDS.get(type(message)) or kind_of(message)
