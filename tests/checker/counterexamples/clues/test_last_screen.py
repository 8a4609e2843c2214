"""The closing block leads to the mistake, and says nothing that cannot help."""

import random
import re
from dataclasses import dataclass, replace

import pytest

from roamcheck import Inject, LinkUp, Network, Node, check, pubsub
from roamcheck.checker.papers.scenario_files import bundled_scenarios
from support.commands import roamcheck


def closing(model):
    return " ".join(str(check(model)).split())


class Forgetful(pubsub.Broker):
    def start(self):
        self.readers = {}

    def on_publish(self, event):
        for client in self.readers:
            self.send(client, event)
        self.broadcast([b for b in self.neighbours if b != self.parent], event)

    def on_message(self, sender, filters):
        if filters:
            self.readers[sender] = filters
        else:
            self.readers.clear()


class Reader(pubsub.Subscriber):
    def on_attach(self):
        self.on_filters()

    def on_filters(self):
        if self.broker:
            self.send(self.broker, self.filters)

    def on_message(self, event):
        self.deliver(event)


def test_a_loop_over_an_emptied_table_leads_to_what_emptied_it():
    sizes = {"brokers": 1, "subscribers": 2, "moves": 1, "events": 1}
    text = closing(pubsub.model(Forgetful, Reader, kinds="unsubscribe", topics="a", **sizes))
    assert "for client in self.readers:" in text
    assert "self.readers.clear()" in text


class Phone(Node):
    def __init__(self):
        self.tries = 0

    def start(self):
        self.timeout("retry")

    def timeout(self, name):
        if self.tries < 2:
            self.send("mast", "text")
            self.tries += 1
            self.set_timer("retry")


class Inbox(Node):
    def __init__(self, *held):
        self.held = {*held}

    def receive(self, sender, message):
        if message == "release":
            self.held.clear()
        else:
            self.held.add(message)


def test_if_the_waiting_node_hears_nothing_the_last_silent_step_is_cited():
    def arrives(hub):
        return "text" in hub.held

    nodes = {"phone": Phone(), "mast": Inbox(), "hub": Inbox()}
    assert "if self.tries < 2:" in closing(Network(nodes, eventually_always=[arrives]))


@pytest.mark.parametrize(
    ("messages", "named"),
    [(["release"], "release"), (["second"], None), (["second", "release"], "release")],
)
def test_only_an_optional_step_that_helps_is_named(messages, named):
    def empty(inbox):
        return not inbox.held

    may = [Inject("inbox", each) for each in messages]
    text = closing(
        Network({"inbox": Inbox("first")}, may=may, at_most=2, eventually_always=[empty])
    )
    assert (f'input {named}" is optional' in text) if named else ("is optional" not in text)


class Store(Node):
    def __init__(self):
        self.rows = {"a": "milk"}

    def receive(self, sender, value):
        self.rows["a"] = value
        self.rows = {k: v.strip() for k, v in self.rows.items() if v}


@pytest.mark.parametrize(
    ("value", "line"),
    [("eggs", 'self.rows["a"] = value'), (" eggs", "self.rows = {"), ("", "self.rows = {")],
)
def test_a_purge_is_quoted_only_if_it_changes_the_entry(value, line):
    def is_milk(store):
        return "a" in store.rows and store.rows["a"] == "milk"

    assert line in closing(
        Network({"store": Store()}, moves=[Inject("store", value)], always=[is_milk])
    )


def test_a_short_docstring_stays_whole():
    def converged(store):
        """Every phone shows the server's live notes."""
        return len(store.rows) > 0 and store.rows == {
            key: value for key, value in {"a": "milk", "b": None}.items() if value is not None
        }

    network = Network({"store": Store()}, moves=[Inject("store", "e" * 90)], always=[converged])
    assert "Every phone shows the server's live notes" in closing(network)


class Picker(Node):
    def __init__(self, how):
        self.how, self.peers, self.best = how, {"a", "b", "c"}, None

    def receive(self, sender, _):
        self.best = [*self.peers][0] if self.how == "set" else random.choice("abc")  # noqa: RUF015


@dataclass(frozen=True)
class FrozenPicker:
    how: str
    peers: frozenset = frozenset("abc")
    best: str | None = None

    def receive(self, sender, _):
        if self.how == "set":
            return replace(self, best=next(iter(self.peers)))
        return (replace(self, best=each) for each in "abc")


def picking(node, wrong):
    def is_right(hub):
        return hub.best is None or hub.best not in wrong

    return closing(Network({"hub": node}, moves=[Inject("hub", "go")], always=[is_right]))


@pytest.mark.parametrize("node", [Picker("set"), FrozenPicker("set")])
def test_a_failure_that_needs_one_order_of_a_set_says_so(node):
    assert "step 1 needs one order of a set that hub.receive reads" in picking(node, "b")
    assert "needs one" not in picking(node, "abc")


def test_a_failure_that_needs_one_draw_says_so():
    assert "step 1 needs one draw: hub chooses 'b' among" in picking(Picker("draw"), "b")
    assert "needs one" not in picking(Picker("draw"), "abc")
    assert "needs one" not in picking(FrozenPicker("listed"), "b")


def test_a_refused_pass_claims_no_holds_and_states_its_doubt_once():
    def is_empty(a):
        return not a.held

    result = check(Network({"a": Inbox(), "b": Inbox()}, may=[LinkUp("a", "b")], always=[is_empty]))
    assert result.ending().headline.endswith(": 2 doubts left; 1 state explored")
    assert "never happens" not in " ".join(result.outcomes())


def test_two_failing_files_of_one_name_are_told_apart(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for folder in "xy":
        (tmp_path / folder).mkdir()
        text = bundled_scenarios()["child-above-parent"]
        (tmp_path / folder / "s.toml").write_text(f"{text}# {folder}\n")
    assert "x/s.toml; y/s.toml" in roamcheck("check", "x", "y", "--world", "real").stdout


def test_always_eventually_is_pointed_to_leads_to():
    with pytest.raises(TypeError, match="use leads_to="):
        Network({"a": Inbox()}, always_eventually=[])


class Announcer(Node):
    def start(self):
        self.timeout("announce")

    def timers(self):
        return {"announce": 3}

    def timeout(self, name):
        self.send("holder", "alive")


class Holder(Node):
    has_expired = is_revived = False

    def receive(self, sender, message):
        self.is_revived = self.has_expired
        self.set_timer("lease", 5)

    def timeout(self, name):
        self.has_expired = True


def test_a_copy_that_arrives_after_the_timeout_does_not_excuse_a_loss():
    def never_revived(holder):
        return not holder.is_revived

    nodes = {"announcer": Announcer(), "holder": Holder()}
    text = closing(Network(nodes, latency=1, losses=1, always=[never_revived]))
    assert re.search(r"step \d+ [^:]*alive[^:]* lost", text[text.rindex("FAILED") :])
