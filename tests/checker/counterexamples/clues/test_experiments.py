"""A forced test finds omissions. It runs code that the model never runs, and must harm nothing."""

import ast
import threading

import pytest

import roamcheck
from roamcheck import Inject, Network, Node
from roamcheck.checker.counterexamples.clues.forcing import forcing
from roamcheck.checker.counterexamples.clues.source import SourceFile

LOG = []


def experiments(result):
    [trace, *_] = result.traces.values()
    return [clue for clue in trace.clues if clue.kind == "experiment"]


class Door(Node):
    """It never opens, since nothing gives it a key."""

    def __init__(self):
        self.keys = 0
        self.is_open = False
        self.is_broken = False

    def receive(self, sender, message):
        if self.keys > 0:
            self.unlock(message)

    def unlock(self, message):
        self.is_open = True


def opens(door):
    return door.is_open


def is_whole(door):
    return not door.is_broken


def house(door, message="open"):
    moves = [Inject("door", message)]
    return Network({"door": door}, moves=moves, eventually_always=[opens], always=[is_whole])


def test_a_forced_test_with_which_the_run_passes_is_reported_as_an_experiment():
    code = Door.receive.__code__
    [clue] = experiments(roamcheck.check(house(Door())))
    assert clue.step == 1
    assert clue.text == "experiment: with this test forced true in door, this run passes"
    assert clue.lines[0][1:] == ("if self.keys > 0:", "is false, with self.keys = 0")
    assert Door.receive.__code__ is code


class Lamp(Node):
    """It goes out when the timer says so, and nothing lights it again."""

    def __init__(self):
        self.order = None

    def receive(self, sender, order):
        if sender == "switch":
            self.order = order
        elif self.order is not None:
            self.order = None
            self.send(sender, "done")


class Switch(Node):
    def start(self):
        self.send("lamp", 1)
        self.send("timer", 1)


class Timer(Node):
    def receive(self, sender, message):
        if sender == "switch":
            self.send("lamp", 0)


def shines(lamp):
    return lamp.order is not None


def test_an_experiment_that_confirms_the_best_clue_goes_before_lesser_clues():
    nodes = {"lamp": Lamp(), "switch": Switch(), "timer": Timer()}
    result = roamcheck.check(Network(nodes, when_quiescent=[shines]))
    [clue] = experiments(result)
    assert clue.lines[0] == result.traces["shines"].clues[0].lines[0]


class Breaking(Door):
    def unlock(self, message):
        self.is_open = self.is_broken = True


@pytest.mark.parametrize("properties", [(), ["opens"]])
def test_the_run_must_satisfy_every_required_property(properties):
    assert experiments(roamcheck.check(house(Breaking()), properties=properties)) == []


class Dispatching(Door):
    def receive(self, sender, message):
        if message == "force":
            self.unlock(message)


def test_a_test_of_the_kind_of_a_message_is_not_forced():
    assert experiments(roamcheck.check(house(Dispatching()))) == []


class Searching(Door):
    def receive(self, sender, message):
        for key in (1, 2):
            if key < self.keys:
                self.unlock(message)


def test_a_test_that_runs_twice_in_a_step_is_quoted_without_the_values_of_one_run():
    [clue] = experiments(roamcheck.check(house(Searching())))
    assert "forced true in door each time" in clue.text
    assert [line[1:] for line in clue.lines] == [("if key < self.keys:", "")]


class Asserting(Door):
    def receive(self, sender, message):
        assert message in ("open", "shut") or self.keys > 0, "pytest rewrites this line"
        if self.keys > 0:
            self.unlock(message)


def test_an_assert_that_pytest_has_rewritten_costs_no_experiment():
    [clue] = experiments(roamcheck.check(house(Asserting())))
    assert clue.lines[0][1] == "if self.keys > 0:"


class Chatty(Node):
    """Sends "data" once. The greeting has no bearing on whether that arrives."""

    def __init__(self):
        self.friends = 0

    def receive(self, sender, message):
        if self.friends > 0:
            self.send("sink", "a greeting")
        self.send("sink", "data")


class Sink(Node):
    def __init__(self):
        self.got = []

    def receive(self, sender, message):
        if message != "a greeting":
            self.got.append(message)


def has_data(sink):
    return "data" in sink.got


def has_it_once(sink):
    return sink.got.count("data") < 2


@pytest.mark.parametrize("order", ["fifo", "any"])
@pytest.mark.parametrize(
    "fault",
    [{"losses": 1, "when_quiescent": [has_data]}, {"duplicates": 1, "always": [has_it_once]}],
    ids=["loss", "duplicate"],
)
def test_a_forced_send_does_not_absorb_a_fault(order, fault):
    nodes = {"source": Chatty(), "sink": Sink()}
    result = roamcheck.check(Network(nodes, moves=[Inject("source", "go")], order=order, **fault))
    assert experiments(result) == []


class Rival(Node):
    def receive(self, sender, message):
        self.send("sink", "late")


def data_comes_second(sink):
    return sink.got != ["data", "late"]


def test_a_forced_send_does_not_turn_a_race():
    nodes = {"source": Chatty(), "rival": Rival(), "sink": Sink()}
    moves = [Inject("source", "go"), Inject("rival", "go")]
    result = roamcheck.check(Network(nodes, moves=moves, always=[data_comes_second]))
    assert experiments(result) == []


class Picky(Node):
    def __init__(self):
        self.spares = 0
        self.picked = None

    def receive(self, sender, message):
        options = ["a", "b"]
        if self.spares > 0:
            options = ["b", "c"]
        self.picked = self.choose(options)


def never_b(picky):
    return picky.picked != "b"


def test_a_forced_option_does_not_shift_a_choice():
    network = Network({"picky": Picky()}, moves=[Inject("picky", "go")], always=[never_b])
    assert experiments(roamcheck.check(network)) == []


class Writing(Door):
    def unlock(self, path):
        self.is_open = True
        with open(path, "w") as file:
            file.write("harm")


class Logging(Door):
    count = 0

    def unlock(self, message):
        self.is_open = True
        LOG.append(message)
        Logging.count += 1


class Spinning(Door):
    def unlock(self, message):
        self.is_open = True
        while self.is_open:
            try:  # noqa: SIM105
                self.keys = 0
            except Exception:
                pass


class Raising(Door):
    def unlock(self, message):
        self.is_open = True
        raise SystemExit


@pytest.mark.parametrize("kind", [Writing, Logging, Spinning, Raising])
def test_forced_code_harms_nothing_and_costs_no_counterexample(kind, tmp_path):
    result = roamcheck.check(house(kind(), str(tmp_path / "file")))
    assert experiments(result) == []
    assert "FAILED" in repr(result)
    assert ([*tmp_path.iterdir()], LOG, Logging.count) == ([], [], 0)


def test_experiments_leave_the_tables_of_the_search_alone():
    result = roamcheck.check(house(Door()))
    [trace] = result.traces.values()
    table = trace.vectors[0][0].node.merger.table
    states = {key: {*state.reactions} for key, state in table.states.items()}
    assert experiments(result)
    assert {key: {*state.reactions} for key, state in table.states.items()} == states


def sign(number):
    if number < 0:
        return "negative"
    return "positive"


def test_another_thread_does_not_see_the_forced_outcome():
    file = SourceFile(__file__)
    statement = file.statements[sign.__code__.co_firstlineno + 1]
    assert isinstance(statement, ast.If)
    seen = []
    with forcing([sign], file, statement.test, outcome=True):
        thread = threading.Thread(target=lambda: seen.append(sign(1)))
        thread.start()
        thread.join()
        seen.append(sign(1))
    assert [*seen, sign(1)] == ["positive", "negative", "positive"]
