"""Traces, pages, simulations and warnings of nodes that have several live connections."""

import json
import warnings
from collections import Counter
from random import Random

import pytest

from roamcheck import ALL, Inject, Network, Node, check, replay, simulate
from roamcheck.app.cli.commands.interactive_replay import Session
from roamcheck.app.pages import export as pages
from roamcheck.checker.counterexamples.presenter import export
from roamcheck.checker.counterexamples.traces import fates
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.support.storage.files import FileError
from roamcheck.simulator.scheduler import Scheduler
from support.fault_traces import scripted, walk
from support.sampling import search
from support.tables import sample


class Peer(Node):
    """Dials at the start, greets on each connection, and closes a second one if `is_strict`."""

    def __init__(self, other, is_strict=False, dials=1):
        self.other = other
        self.is_strict = is_strict
        self.dials = dials
        self.connections = set()

    def start(self):
        for _ in range(self.dials):
            self.open(self.other)

    def opened(self, other, instead_of, *, connection):
        self.link_up(other, connection=connection)

    def link_up(self, other, *, connection):
        self.connections.add(connection)
        self.send(other, f"hi {connection}", connection=connection)
        if self.is_strict and len(self.connections) > 1:
            self.close(other, connection=connection)

    def link_down(self, other, *, connection):
        self.connections.discard(connection)

    def receive(self, sender, message):
        pass


def peers(is_strict=False, dials=1, **options):
    nodes = {"a": Peer("b", is_strict, dials), "b": Peer("a", is_strict, dials)}
    return Network(nodes, links=[], transport="tcp", **options)


def connected(peer: Peer):
    return bool(peer.connections)


@pytest.fixture(scope="module")
def trace():
    """Each peer learns of its own dial first."""
    dials = "relink(a, 2)", "relink(b, 2)", "learn(b", "learn(a"
    return scripted(peers(disconnects=1), *dials, "deliver(a, b, 1)", "disconnect")


@pytest.mark.parametrize(
    "line",
    [
        "1  a connects to b, which has yet to accept",
        "a sends hi 0 to b on connection 0",
        "b: connection 1 to a opens (b calls it 0)",
        "3  b accepts connection 0 from a",
        "b sends hi 1 to a on connection 0",
        "5  b receives hi 1 from a on connection 1 (b calls it 0)",
        "6  connection 0 between a and b breaks",
    ],
)
def test_text_tells_parallel_connections_apart(trace, line):
    assert line in map(str.strip, str(trace).splitlines())


def test_learning_of_a_connection_neither_sends_nor_cuts_off_its_messages(trace):
    messages = trace.system.presenter.messages(trace)
    assert [(m.sent_at, m.connection_name) for m in messages] == [(1, 0), (2, 1), (3, 0), (4, 1)]
    assert [m.fate for m in messages] == [*[fates.IN_FLIGHT] * 3, fates.DELIVERED]


def test_a_state_names_the_connection_that_a_node_has_yet_to_accept(trace):
    state = Session(trace.system, trace, 1).execute("s")
    assert "connection 0: `link_up` is pending" in state
    assert "-1" not in state


def test_a_page_has_a_bar_for_each_end(trace):
    view = pages.view_of(trace)
    ends = sorted((end.node, end.number) for end in view.topologies[4].connections)
    assert ends == [("a", 0), ("a", 1), ("b", 0), ("b", 1)]
    assert [row.link_label for row in view.rows[1:4]] == ["connect #0", "connect #1", "accept #0"]


@pytest.mark.parametrize("seed", sample(range(12), rows=2))
def test_each_message_arrives_on_the_connection_on_which_it_left(seed, tmp_path):
    rng = Random(seed)
    options = {"disconnects": 1, "crashes": seed % 2, "partitions": int(seed % 5 == 0)}
    options |= {"latency": 1} if seed % 4 == 3 else {}
    dials = 1 + (seed % 3 == 0)
    network = peers(is_strict=seed < 6, dials=dials, connections=dials, **options)
    trace = walk(network, 14, lambda _, steps: rng.choice(steps))
    messages = trace.system.presenter.messages(trace)
    records = export.step_records(trace)
    arrivals = {m.ended_at: m.connection_name for m in messages if m.fate == fates.DELIVERED}
    deliveries = [record for record in records if record["do"] in fates.DELIVERIES]
    assert arrivals == {record["step"]: record["connection_name"] for record in deliveries}
    queues = LinkSlots.of(trace.model).queues(trace.vectors[-1])
    assert sum(m.ended_at is None for m in messages) == sum(map(len, queues.values()))
    trace.save(path := tmp_path / "trace.jsonl")
    steps = [export.format_step(trace, number) for number in range(trace.length + 1)]
    for text in (*steps, export.mermaid(trace), pages.render(trace, "html", path)):
        assert "connection -" not in text
    assert json.loads(export.itf(trace))["states"]


def test_a_saved_trace_with_parallel_connections_replays(tmp_path):
    network = peers(is_strict=True, eventually_always=[connected])
    trace = check(network).traces["connected"]
    path = tmp_path / "trace.jsonl"
    trace.save(path)
    assert str(replay(path, network)) == str(trace)
    assert json.loads(path.read_text().splitlines()[0])["format"] == "roamcheck-network-trace/7"
    assert not trace.notes
    path.write_text(path.read_text().replace('"lanes": 2', '"lanes": 0'))
    with pytest.raises(FileError, match="lanes = 0"):
        replay(path, network)


# ---- replies -------------------------------------------------------------------------------------


class Echo(Peer):
    def __init__(self, other, names_connection):
        super().__init__(other)
        self.names_connection = names_connection
        self.has_crossed = False

    def receive(self, sender, message, *, connection):
        newest = max(self.connections)
        if connection != newest:
            self.has_crossed = True
            self.send(sender, "echo", connection=newest if self.names_connection else None)


@pytest.mark.parametrize("names_connection", [False, True])
def test_only_a_reply_that_names_no_connection_gets_a_note(names_connection):
    def straight(a):
        return not a.has_crossed

    nodes = {"a": Echo("b", names_connection), "b": Peer("a")}
    trace = check(Network(nodes, links=[], transport="tcp", always=[straight])).traces["straight"]
    assert bool(trace.notes) != names_connection


def test_a_reply_that_vanishes_on_a_newer_connection_gets_a_note():
    nodes = {"a": Echo("b", names_connection=False), "b": Peer("a")}
    network = Network(nodes, links=[], transport="tcp", disconnects=1)
    # Ways 1 to 4 end connection 0, with each choice of the greetings that survive.
    trace = scripted(
        network, "relink(a", "relink(b", "disconnect(a, b, disconnects, 5)", "deliver(b"
    )
    assert "echo is sent but cut off" in str(trace)
    (note,) = trace.system.presenter.notes(trace)
    assert "on connection 1, its newest, but hi 0 came on connection 0" in note


# ---- simulation ----------------------------------------------------------------------------------


@pytest.mark.parametrize("latency", [None, 1])
def test_a_message_keeps_its_arrival_time_when_another_connection_opens_or_ends(
    latency, monkeypatch
):
    track_messages = Scheduler.track_messages
    draws = Counter()  # by run

    def counting(self, lengths):
        known = {time for times in self.arrivals.values() for time in times}
        track_messages(self, lengths)
        draws[self] += sum(time not in known for times in self.arrivals.values() for time in times)

    monkeypatch.setattr(Scheduler, "track_messages", counting)
    network = peers(is_strict=True, latency=latency, eventually_always=[connected])
    simulate(network, runs=60)
    assert max(draws.values()) == 4  # a greeting from each end of each


# ---- dropped dials -------------------------------------------------------------------------------


class Listener(Node):
    def receive(self, sender, message):
        pass


class Dialler(Node):
    def receive(self, sender, message):
        self.open("b")


def anything(a):
    return bool(a)


def repeated_dials(**options):
    nodes = {"a": Dialler(), "b": Listener()}
    moves = [Inject("a", "first"), Inject("a", "second")]
    return Network(nodes, [], moves, transport="tcp", always=[anything], **options)


@pytest.mark.parametrize("engine", ["tabled", "reference"])
def test_a_dropped_dial_that_is_accepted_is_reported(engine):
    result = check(repeated_dials(), engine=engine, accept="dropped-dial")
    assert result["anything"].ok
    record = result.to_json()
    (warning,) = record["warnings"]
    assert "a dial of a to b was dropped" in warning
    assert "Network(connections=2)" in warning
    assert "at most 1 dialled per peer" in str(result)


def test_a_random_search_reports_a_dropped_dial():
    assert any(
        "was dropped" in text
        for text in search(repeated_dials(), examples=20, strategy="random").warnings
    )


@pytest.mark.parametrize(("connections", "limit"), [(2, "at most 2"), (ALL, "any number")])
def test_dials_within_the_limit_get_no_warning(connections, limit):
    result = check(repeated_dials(connections=connections))
    assert not result.warnings
    assert f"{limit} dialled per peer" in str(result)


def test_a_harmless_dropped_dial_fails_no_test_in_which_warnings_are_errors(roamcheck):
    with warnings.catch_warnings(action="error"):
        assert roamcheck(repeated_dials()).holds().result.warnings == ()
