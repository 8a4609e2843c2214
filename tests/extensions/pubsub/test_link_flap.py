"""A link that comes back as it was, and the late returns that other kinds of move allow."""

import re
from dataclasses import replace

import pytest

from roamcheck import check, pubsub
from roamcheck.pubsub import environment as env
from roamcheck.pubsub.story import story
from support.commands import roamcheck as run

SMALL = {"brokers": 2, "moves": 1, "events": 1, "topics": "a"}


class Forgetful(pubsub.Broker):
    def start(self):
        self.stored = {peer: [] for peer in [*self.neighbours, *self.subscribers]}

    def on_publish(self, event):
        self.on_message(None, event)

    def on_message(self, sender, event):
        self.broadcast([peer for peer in self.stored if peer != sender], event)


class Bridge(Forgetful):
    def returned(self, other, event):
        self.stored[other].append(event)

    def on_link_up(self, other):
        while self.stored[other]:
            self.send(other, self.stored[other].pop(0))

    def on_migrate(self, old, new):
        assert old == new
        self.on_link_up(new)


class Resending(Bridge):
    def returned(self, other, event):
        if other in self.neighbours + self.clients:
            self.send(other, event)
        else:
            super().returned(other, event)

    def on_migrate(self, old, new):
        self.on_link_up(new)


class Stranding(Resending):
    returned = Bridge.returned


class Ordered(Bridge):
    """A send on a dead link comes back at once, perhaps before older ones. So it sends none."""

    def start(self):
        super().start()
        self.fresh = []

    def on_message(self, sender, event):
        self.fresh += [(peer, event) for peer in self.stored if peer != sender]
        self.flush()

    def on_link_up(self, other):
        super().on_link_up(other)
        self.flush()

    def flush(self):
        for peer, event in [*self.fresh]:
            if peer in self.neighbours + self.clients:
                self.fresh.remove((peer, event))
                self.send(peer, event)


class Reader(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)


bridges = pubsub.model(Bridge, Reader, kinds="link-flap", moves=1, events=1, topics="a")
resending = pubsub.model(Resending, Reader, **SMALL)
forgetful = pubsub.model(Forgetful, Reader, kinds="link-flap", **SMALL)


@pytest.mark.parametrize("world", ["real", "ideal"])
def test_only_bridges_that_store_survive_a_flap(world):
    assert run("check", f"{__file__}:bridges", "--world", world).returncode == 0
    assert run("check", f"{__file__}:forgetful", "--world", world).returncode == 1


@pytest.mark.parametrize("broker", [Bridge, Ordered])
def test_order_needs_a_separate_queue_for_new_events(broker):
    model = pubsub.model(broker, Reader, kinds="link-flap", **SMALL | {"events": 2})
    assert check(model).ok == (broker is Ordered)


def test_a_hunt_awaits_the_returns_too():
    options = "--seeds", "30", "--nodes", "2-3", "--set", "moves=4", "--set", "events=6"
    assert run("hunt", f"{__file__}:bridges", *options, "--property", "no_loss").returncode == 0


def test_no_move_takes_the_place_of_a_flapping_link():
    world = env.attach("s1", "b1", bridges(moves=3, overlap=3).environment).environment
    world = replace(world, unfinished=0).with_parent("b1", "b3")
    world = env.link_flap("b1", world).environment
    assert isinstance(env.merge("b1", "b2", world), str)
    assert isinstance(env.merge("b2", "b1", world), str)
    assert isinstance(env.migrate("b3", "b1", world), str)
    assert env.link_back("b1", world).opens == (("b1", "b3"),)


@pytest.mark.parametrize(
    ("kinds", "brokers", "actions"),
    [("link-down", 2, ["return", "merge"]), ("reconnect", 1, ["hear_of_end", "attach"])],
)
def test_a_summary_names_the_step_of_a_late_return(kinds, brokers, actions):
    sizes = SMALL | {"kinds": kinds, "brokers": brokers}
    trace = check(pubsub.model(Stranding, Reader, **sizes), properties=["no_loss"])["no_loss"].trace
    numbers = re.findall(r"step (\d+)", story(trace)[-1])
    assert [trace.steps[int(number) - 1].action for number in numbers] == actions
    assert check(pubsub.model(Resending, Reader, **sizes), properties=["no_loss"]).ok


@pytest.mark.parametrize(
    ("kinds", "brokers", "code"),
    [
        ("crash-durable+stay", 1, 0),
        ("crash-durable+stay", 2, 0),
        ("crash-durable", 2, 1),
        ("link-flap+stay", 2, 2),
    ],
)
def test_bridges_survive_a_crash_if_everyone_stays(kinds, brokers, code):
    options = "--set", f"kinds={kinds}", "--set", f"brokers={brokers}", "--first"
    assert run("check", f"{__file__}:resending", *options).returncode == code


def test_overlapping_crashes_bring_back_the_same_links():
    world = bridges(kinds="crash-durable+stay", moves=3, overlap=3).environment
    start = world = replace(env.attach("s1", "b1", world).environment, unfinished=0)
    for broker in "b1", "b2":
        world = env.crash(broker, "durable", world).environment
    assert isinstance(env.attach("s1", "b2", world), str)
    assert isinstance(env.merge("b1", "b3", world), str)
    for broker in "b1", "b3":
        world = env.link_back(broker, world).environment
    world = env.attach("s1", "b1", world).environment
    assert (world.parents, world.clients) == (start.parents, start.clients)
    # A move of its own still takes the subscriber anywhere.
    assert env.attach("s1", "b2", env.detach("s1", world).environment).opens == (("s1", "b2"),)
