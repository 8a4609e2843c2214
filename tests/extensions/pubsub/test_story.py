"""A trace speaks of moves and events, and of nothing that the library adds."""

import re

import pytest

from roamcheck import check, pubsub
from roamcheck.app.pages.export import view_of
from roamcheck.app.pages.sweeps.topology import topology_strip
from roamcheck.checker.counterexamples.clues import fates
from roamcheck.checker.counterexamples.clues.investigation import Affected
from roamcheck.checker.counterexamples.presenter.export import format_step, mermaid
from roamcheck.checker.families.networks.findings import moves_of
from roamcheck.pubsub.story import EventInvestigation, story
from support.commands import roamcheck as run
from support.endings import closing

INNER = re.compile(r"[Jj]udge|\bground|\d-line|Direct|_links|nodes\.py|from `may`")
SMALL = {"brokers": 2, "moves": 1, "events": 1, "topics": "a"}


class Spraying(pubsub.Broker):
    def on_publish(self, event):
        for broker in ("b1", "b2"):
            self.direct(broker, [event])

    def on_message(self, sender, message):
        self.broadcast(self.clients, message[0])


class Local(pubsub.Broker):
    def on_publish(self, event):
        self.broadcast(self.clients, event)

    def on_migrate(self, old, new):
        self.filters = new


class Reader(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)


class Hoarder(pubsub.Subscriber):
    def start(self):
        self.kept = []

    def on_message(self, event):
        self.kept.append(event)

    def on_attach(self):
        while self.kept:
            self.deliver(self.kept.pop())


def trace_of(protocol, name, **sizes):
    return check(protocol(**SMALL | sizes), properties=[name], first=True)[name].trace


def words(trace):
    return " ".join(str(trace).split())


def test_no_view_of_a_duplicate_shows_the_judge_or_a_relay():
    trace = trace_of(pubsub.model(Spraying, Reader, direct=True), "no_duplicate")
    assert re.search(r"s1 gets event e1:a@b\d twice, in steps \d+ and \d+", words(trace))
    assert "away: s1" in str(trace)
    assert moves_of(trace) == ["client-move"]
    view = view_of(trace)
    assert {*view.lifelines} == {"b1", "b2", "s1"}
    assert [arrow.is_highlighted for arrow in view.arrows] == [True] * 4
    assert "after step" in topology_strip(view)
    states = [format_step(trace, number) for number in range(trace.length + 1)]
    for shown in (trace, view, mermaid(trace), trace.system.heading(), *states):
        assert not INNER.findall(str(shown))


def test_a_reordering_within_a_move_names_both_events():
    trace = trace_of(pubsub.model(Local, Hoarder), "in_order", brokers=1, events=2)
    assert "s1 gets event e1:a@b1 out of order. The later e2:a@b1 overtakes it" in words(trace)


@pytest.mark.parametrize("latency", [None, (0.1, 0.2)])
def test_a_loss_says_who_still_has_the_event(latency):
    trace = trace_of(pubsub.model(Local, Hoarder, latency=latency), "no_loss", brokers=1, moves=0)
    assert "s1 has not received event e1:a@b1." in words(trace)
    assert "s1 puts the event in `kept`, where it still is at the end" in words(trace)
    assert view_of(trace).missing_event == ("s1", "e1:a@b1")


class Outbox(pubsub.Broker):
    def start(self):
        self.outbox = []

    def on_publish(self, event):
        self.outbox = [event]
        self.broadcast(self.clients, event)

    def on_message(self, sender, message):
        for event in self.outbox:
            self.send(sender, event)


class Flushing(Outbox):
    def on_message(self, sender, message):
        super().on_message(sender, message)
        self.outbox = []


class Asking(Reader):
    def on_attach(self):
        self.send(self.broker, "hello")


def test_a_loss_names_the_step_that_evicts_the_event():
    trace = trace_of(pubsub.model(Outbox, Asking), "no_loss", brokers=1, events=2)
    _, second = (step.number for step in trace.steps if step.action == "publish")
    assert f"In step {second}, b1 drops the event" in words(trace)
    assert second in trace.system.presenter.focus(trace)[1]


def test_to_send_an_event_on_is_no_eviction():
    trace = trace_of(pubsub.model(Flushing, Asking), "no_loss", brokers=1, moves=2, overlap=2)
    assert "has not received event e1" in words(trace)
    assert "drops the event" not in words(trace)


def test_a_users_property_and_attributes_stay_in_view():
    def stays(b1):
        return not hasattr(b1, "filters")

    trace = trace_of(pubsub.model(Local, Reader, always=[stays]), "stays", kinds="link-down")
    assert "b1 rejoins the tree at b2" in words(trace)
    assert "b1: + filters = 'b2' (at" in words(trace)


def test_only_the_users_lines_are_unreached():
    result = check(pubsub.model(Local, Reader)(**SMALL | {"brokers": 1, "moves": 0}))
    assert re.findall(r"\S+ never ran", str(result)) == ["Local.on_migrate never ran"]


def test_a_bundled_protocol_has_the_wording_of_scenarios():
    trace = trace_of(pubsub.bundled("phoenix"), "no_loss", brokers=1, kinds="crash-volatile")
    assert "b1 adds a route: a of s1 via s1" in words(trace)
    assert moves_of(trace) == ["crash-volatile"]


def test_the_example_is_short_and_has_one_bug(tmp_path):
    run("init", "--example", "pubsub", cwd=tmp_path)
    assert len((tmp_path / "pubsub.py").read_text(encoding="utf-8").splitlines()) < 60
    found = run("check", "pubsub.py", "--set", "brokers=2", "--set", "events=1", cwd=tmp_path)
    block = closing(found.stdout).text
    assert "no_duplicate is violated; all" in block
    assert "twice, in steps" in block
    assert "judge.py" not in block
    file = "roamcheck-traces/protocol.no_duplicate.jsonl"
    assert "twice, in steps" in run("replay", file, "--model", "pubsub.py", cwd=tmp_path).stdout


@pytest.mark.parametrize("moves", [0, 1])
@pytest.mark.parametrize("events", [1, 2])
def test_the_verdict_states_the_bounds_on_moves_and_events(moves, events):
    network = pubsub.model(Local, Reader)(**SMALL | {"moves": moves, "events": events})
    text = str(check(network))
    assert ("no moves" in text, "at most 1 move" in text) == (moves == 0, moves == 1)
    assert ("one event cannot test in_order" in text) == (events == 1)


def test_bisection_finds_the_same_step_but_claims_no_unbroken_stay(monkeypatch):
    trace = trace_of(pubsub.model(Local, Hoarder), "no_loss", brokers=1, moves=0)
    case = EventInvestigation(trace, Affected("s1", "e1:a@b1", is_missing=True))
    [exact] = fates.event_fates(case)
    monkeypatch.setattr(fates, "VERY_LONG", 0)
    text = "s1 puts the event in `kept`, and has it there at the end"
    assert fates.event_fates(case) == [exact._replace(text=text)]


class Slow(Local):
    """Keeps each event until a subscriber attaches."""

    def start(self):
        self.kept = []

    def on_publish(self, event):
        self.kept.append(event)

    def on_link_up(self, other):
        for event in self.kept:
            self.send(other, event)
        self.kept = []


def test_an_event_that_a_later_move_brings_is_not_said_never_to_arrive():
    trace = trace_of(pubsub.model(Slow, Reader), "no_loss", brokers=1)
    assert trace.loop_start is None
    assert "s1 has not received event e1:a@b1." in words(trace)
    assert "puts the event in `kept`" in words(trace)
    assert not re.search("never|lost|drops", " ".join(story(trace)))


def test_only_a_trace_that_repeats_forever_says_never():
    class Ticking(Hoarder):
        def start(self):
            super().start()
            self.set_timer("tick")

        def timeout(self, name):
            self.set_timer("tick")

    protocol = pubsub.model(Local, Ticking, periodic=["tick"])
    trace = trace_of(protocol, "no_loss", brokers=1, moves=0)
    assert trace.loop_start is not None
    assert "s1 never gets event e1:a@b1." in words(trace)
