"""The mark at the step after which a violation is unavoidable, and the user's lines."""

import pytest

from roamcheck import Inject, Network, Node, Trace, check
from roamcheck.checker.support.breakpoints import NOTED
from roamcheck.examples.classes import phone


@pytest.fixture
def without_clues(monkeypatch):
    """The mark is on the critical step only if there is no clue."""
    monkeypatch.setattr(Trace, "clues", ())


def marks(text):
    return [line for line in text.splitlines() if line.startswith("◆")]


@pytest.mark.usefixtures("without_clues")
def test_a_small_models_trace_only_gains_the_mark():
    trace = check(phone.call())["rings_once"].trace
    assert marks(trace.text()) == ["◆  2  phone leaves north and joins south"]
    meaning = "        from here on, the violation is unavoidable\n"
    assert trace.text().replace("◆", " ").replace(meaning, "", 1) == str(trace)
    assert trace.places() == [f"phone.py:{phone.rings_once.__code__.co_firstlineno} (rings_once)"]


@pytest.mark.usefixtures("without_clues")
def test_nothing_is_marked_beyond_the_budget(monkeypatch):
    trace = check(phone.call())["rings_once"].trace
    monkeypatch.setattr("roamcheck.checker.counterexamples.traces.trace.LOOKAHEAD_STEPS", 0)
    assert trace.text() == str(trace)


class Gambler(Node):
    def __init__(self):
        self.is_broke = False

    def receive(self, sender, message):
        self.set_timer("bet")

    def timeout(self, name):
        self.is_broke = self.choose([False, True])
        self.set_timer("bet")


def solvent(a):
    return not a.is_broke


@pytest.mark.usefixtures("without_clues")
def test_a_choice_that_can_be_put_off_forever_is_not_unavoidable():
    network = Network({"a": Gambler()}, [], [Inject("a", "go")], always=[solvent])
    assert marks(check(network)["solvent"].trace.text()) == ["◆  2  a: timer bet fires"]


class Detour(Node):
    """Fails at once, or does `act` at the end of a path that `first=True` never reaches."""

    def __init__(self, act, path):
        self.is_broke = False
        self.deed = act
        self.path = path
        self.rounds = 0

    def receive(self, sender, message):
        self.set_timer("next")

    def timeout(self, name):
        self.is_broke = self.rounds == 0 and self.choose([True, False])
        self.rounds += 1
        if self.rounds < 9:
            self.set_timer("next")
        elif self.deed == "print":
            print("off the trace")
        elif self.deed == "break":
            breakpoint()
        elif self.deed == "write":
            with open(self.path, "w"):
                pass
        elif self.deed == "exit":
            raise SystemExit(1)
        else:
            raise ValueError("off the trace")


@pytest.mark.parametrize("act", ["print", "break", "write", "exit", "raise"])
@pytest.mark.parametrize("has_clues", [False, True])
def test_what_handlers_do_off_the_trace_has_no_effect(
    act, has_clues, tmp_path, capsys, caplog, request
):
    if not has_clues:
        request.getfixturevalue("without_clues")
    NOTED.clear()  # each breakpoint is noted once
    path = tmp_path / "written"
    network = Network({"a": Detour(act, str(path))}, [], [Inject("a", "go")], always=[solvent])
    trace = check(network, first=True)["solvent"].trace
    with trace.system.imports():  # as a caller may
        text = trace.text()
    assert bool(marks(text)) == (has_clues or act in ("print", "break"))
    assert (*capsys.readouterr(), caplog.text) == ("", "", "")
    assert not path.exists()


class Divider(Node):
    def receive(self, sender, message):
        self.share = 1 // message


def test_the_place_of_an_exception_is_the_line_that_raises():
    trace = check(Network({"a": Divider()}, [], [Inject("a", 0)]))["no_exception"].trace
    line = Divider.receive.__code__.co_firstlineno + 1
    assert trace.places() == [f"test_critical_step.py:{line} (receive), step 1"]
    assert trace.text() == str(trace)
