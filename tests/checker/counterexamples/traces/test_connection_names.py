"""A trace's names for tcp connections, and its note on replies that change connection."""

from dataclasses import dataclass, replace

import pytest

from roamcheck import Inject, Network, Node, Open, Walk, check
from roamcheck.app.cli.commands.interactive_replay import Session
from roamcheck.app.pages import export as pages
from roamcheck.app.pages.explorer import Explorer
from roamcheck.checker.core.results.replay import Execution
from roamcheck.checker.counterexamples.presenter import export
from support.fault_traces import scripted


@dataclass(frozen=True)
class Client:
    """Asks again after a reconnect, and remembers the number of the answer's connection."""

    key: str = "x"
    answer: str | None = None
    heard_on: int | None = None

    def start(self):
        return self, [("server", self.key)]

    def link_down(self, other):
        return self, [Open(other)]

    def opened(self, other, instead_of):
        return Client("y").start()

    def receive(self, sender, message, *, connection):
        return replace(self, answer=message, heard_on=connection)


@dataclass(frozen=True)
class Server:
    def receive(self, sender, key):
        return self, [(sender, key.upper())]


class SlowServer(Node):
    def __init__(self):
        self.keys = []

    def receive(self, sender, key):
        self.keys.append(key)

    def timers(self):
        return ["work"] if self.keys else []

    def timeout(self, name):
        self.send("client", self.keys.pop(0).upper())


def right_answer(client):
    return client.answer in (None, client.key.upper())


def network(server, **options):
    nodes = {"client": Client(), "server": server}
    return Network(nodes, transport="tcp", disconnects=1, **options)


def lines_of(trace):
    return [*map(str.strip, str(trace).splitlines())]


@pytest.fixture(scope="module")
def trace():
    """The client reuses its number 0 for connection 1, while the server still holds the old one."""
    return check(network(Server(), always=[right_answer])).traces["right_answer"]


@pytest.mark.parametrize(
    "line",
    [
        "client: connection 1 to server opens (client calls it 0)",
        "server: connection 1 to client opens",
        "4  server receives x from client on ended connection 0",
        "server sends X to client on connection 1",
        "5  client receives X from server on connection 1 (client calls it 0)",
    ],
)
def test_text_has_one_name_and_the_number_that_a_handler_gets(trace, line):
    assert line in lines_of(trace)


def test_json_has_the_name_beside_the_receivers_number(trace):
    *_, reply, arrival = export.step_records(trace)
    assert [(s["connection"], s["connection_name"]) for s in reply["sends"]] == [(0, 1)]
    assert (reply["connection_name"], arrival["connection_name"]) == (0, 1)


def test_diagram_and_page_use_the_name(trace):
    assert "5. X on connection 1" in export.mermaid(trace)
    view = pages.view_of(trace)
    assert [arrow.labels[0] for arrow in view.arrows] == ["x #0", "y #1", "X #1"]
    live = [(end.node, end.number) for end in view.topologies[-1].connections if end.is_live]
    assert sorted(live) == [("client", 1), ("server", 1)]


def test_a_state_has_both_the_name_and_the_nodes_number(trace):
    session = Session(trace.system, trace, 3)
    assert "connection 1 (client calls it 0)" in session.execute("s live client→server")
    assert "connection 1 (client calls it 0)" in export.format_step(trace, 3)


def test_the_steps_that_explore_offers_use_the_name():
    explorer = Explorer(check(network(Server(), always=[right_answer])), "token")
    path = Execution(explorer.counterexamples["right_answer"].steps[:-1])
    offered = [*map(str, explorer.successor_steps(explorer.trace(path)))]
    assert "client receives X from server on connection 1 (client calls it 0)" in offered


def test_connections_to_different_peers_have_different_names():
    nodes = {"client": Client(), "server": Server(), "other": Client()}
    links = [("client", "server"), ("other", "server")]
    trace = scripted(Network(nodes, links, transport="tcp"), "deliver(client", "deliver(other")
    assert sorted(str(step)[-1] for step in trace.steps) == ["0", "1"]


def test_a_connection_that_reuses_both_numbers_gets_a_new_name():
    steps = "disconnect(client, server, disconnects, 2)", "notice(client", "notice(server", "relink"
    trace = scripted(network(Server()), *steps, "deliver(client")
    assert str(trace.steps[-1]) == "server receives y from client on connection 1"


def test_a_reply_on_another_connection_is_pointed_out(trace):
    (note,) = trace.notes
    assert "step 4, server sends X to client on connection 1" in note
    assert "x came on connection 0." in note
    assert "connection=connection" in str(trace)
    assert note in export.mermaid(trace)
    assert note in pages.view_of(trace).detail


def test_a_reply_in_a_later_step_is_pointed_out():
    (note,) = check(network(SlowServer(), always=[right_answer])).traces["right_answer"].notes
    assert "x came on connection 0 in step" in note


def test_a_retry_and_a_reply_on_its_own_connection_get_no_note():
    def never_answered_again(client):
        return client.answer != "Y"

    trace = check(network(Server(), always=[never_answered_again])).traces["never_answered_again"]
    assert not trace.notes


def test_a_witness_gets_no_note():
    def wrong_answer(client):
        return not right_answer(client)

    assert not check(network(Server(), sometimes=[wrong_answer])).traces["wrong_answer"].notes


@dataclass(frozen=True)
class Quiet:
    def receive(self, sender, message):
        return self


@pytest.mark.parametrize(
    ("options", "is_advised"),
    [
        ({}, True),
        ({"order": "any"}, False),
        ({"duplicates": 1}, False),
        ({"losses": 1}, False),
        ({"losses": {("a", "b"): 1}}, False),
    ],
)
def test_tcp_is_advised_only_to_a_network_that_can_use_it(options, is_advised):
    def anything(a):
        return bool(a)

    moves = [[Walk("a", "b", "c"), Walk("a", "c", "b"), Inject("a", "done")]]
    nodes = dict.fromkeys("abc", Quiet())
    network = Network(nodes, [("a", "b")], moves, always=[anything], **options)
    result = check(network, accept="transport")  # so no second search settles the doubt
    assert any('use transport="tcp"' in text for text in result.warnings) == is_advised
    assert ("a link returns only after" in " ".join(str(result).split())) != is_advised
