"""A name that looks like a handler is honoured, refused or reported, but never silently ignored."""

from dataclasses import dataclass

import pytest

from roamcheck import (
    Crash,
    Harness,
    LinkDown,
    LinkUp,
    ModelError,
    Network,
    Node,
    Restart,
    Tell,
    check,
)

GO = Tell("a", "go")
REBOOT = [GO, Crash("a"), Restart("a")]


def untouched(a):
    return not a.count


def run(node, *moves):
    return check(Network({"a": node}, moves=[list(moves)] if moves else [], always=[untouched]))


def is_violated(result):
    return result["untouched"].trace is not None


class Counter(Node):
    def __init__(self):
        self.count = 0

    def receive(self, sender, message):
        pass

    def bump(self, *arguments):
        self.count = 1


@dataclass(frozen=True)
class Worker:
    count: int = 0

    def act(self, action):
        return type(self)(action)

    def receive(self, sender, message):
        return self.act(0)


def test_frozen_node_that_calls_act_itself_keeps_its_actions():
    class Eager(Worker):
        def actions(self):
            return [1]

    assert is_violated(run(Eager()))


def test_actions_with_other_parameters_is_an_ordinary_method_and_act_is_reported():
    class Planner(Worker):
        def actions(self, message):
            return [1]

    result = run(Planner(), GO)
    assert result.ok
    assert any("Planner.act is not used as a handler" in text for text in result.warnings)


class Gate(Counter):
    def receive(self, sender, message):
        self.receive = self.bump


def test_handler_assigned_to_the_instance_replaces_that_of_the_class():
    assert run(Gate(), GO).ok
    assert is_violated(run(Gate(), GO, GO))


def test_live_node_calls_the_handler_assigned_to_it():
    gate = Harness(Gate())
    gate.receive(None, "coin")
    gate.receive(None, "push")
    assert gate.node.count == 1


def test_handler_that_only_the_instance_has_is_refused():
    class Early(Counter):
        def __init__(self):
            self.count = 0
            self.start = self.bump

    class Late(Counter):
        def receive(self, sender, message):
            self.link_down = self.bump

    with pytest.raises(ModelError, match="Early has no method `start`"):
        run(Early())
    with pytest.raises(ModelError, match="Late has no method `link_down`"):
        run(Late(), GO)


class Table(Counter):
    timers = {"election": 0.3}  # noqa: RUF012

    def timeout(self, name):
        self.count = 1


def test_timers_given_as_data_are_refused():
    class Stored(Counter):
        def __init__(self):
            self.timers = {"election": 0.3}

        def timeout(self, name):
            self.count = 1

    for kind in (Table, Stored):
        with pytest.raises(ModelError, match="timers is data, so no timer is set"):
            run(kind())


def arm(node):
    node.set_timer("election", node.timers["election"])


def test_data_called_timers_may_feed_set_timer():
    class Armed(Table):
        def start(self):
            arm(self)

    assert is_violated(run(Armed()))


def test_durable_on_a_frozen_node_is_refused_if_it_can_restart():
    @dataclass(frozen=True)
    class Server:
        durable = ("count",)
        count: int = 0

        def receive(self, sender, message):
            return None

    assert run(Server(), GO).ok
    with pytest.raises(ModelError, match="durable applies only to subclasses"):
        run(Server(), *REBOOT)


def test_restart_method_of_a_class_node_is_reported_if_it_can_restart():
    class Resetting(Counter):
        def receive(self, sender, message):
            self.restart()

        def restart(self):
            self.count = 0

    assert not run(Resetting(), GO).warnings
    assert any("not called after a crash" in text for text in run(Resetting(), *REBOOT).warnings)


class Broker(Counter):
    def link_up(self, other, connection=0):
        self.count = connection


@dataclass(frozen=True)
class FrozenBroker:
    count: int = 0

    def link_up(self, other, connection=0):
        return FrozenBroker(connection)


class PeerNamedConnection(Counter):
    def link_up(self, connection="nobody"):
        self.count = connection != "b"


@pytest.mark.parametrize(
    ("kind", "gets_number"), [(Broker, True), (FrozenBroker, True), (PeerNamedConnection, False)]
)
def test_connection_is_filled_in_unless_it_names_another_argument(kind, gets_number):
    moves = [[LinkDown("b", "a"), LinkUp("b", "a")]]
    nodes = {"a": kind(), "b": Counter()}
    result = check(Network(nodes, moves=moves, transport="tcp", always=[untouched]))
    assert is_violated(result) == gets_number


def test_query_may_resemble_a_handler_that_the_class_has():
    class Inbox(Counter):
        def received(self):
            return self.count

    assert run(Inbox(), GO).ok


def test_misspelled_override_is_refused():
    class Typo(Counter):
        def recieve(self, sender, message):
            self.count = 1

    with pytest.raises(ModelError, match="did you mean receive"):
        run(Typo(), GO)
