"""The search of an infinite model ends once no property is left to decide."""

import pytest

from roamcheck import Network, Node, check
from roamcheck.checker.core import early_answer
from roamcheck.checker.engines import reference
from roamcheck.checker.verdicts.stats import ANSWERED_EARLY
from tests.support.commands import roamcheck

LIMIT = 3_000


@pytest.fixture(autouse=True)
def early(monkeypatch):
    monkeypatch.setattr(early_answer, "LEAST_STATES", 200)
    monkeypatch.setattr(reference, "PROGRESS_INTERVAL", 0)


class Flood(Node):
    def start(self):
        self.set_timer("again")

    def timeout(self, name):
        self.send("b", "x")
        self.send("c", "x")
        self.set_timer("again")


class Sink(Node):
    def __init__(self, raises=False):
        self.got, self.raises = 0, raises

    def receive(self, sender, message):
        if self.raises and self.got == 2:
            raise ValueError("too many")
        self.got = min(3, self.got + 1)


def few(b):
    return b.got < 2


def bounded(b):
    return b.got <= 3


def flood(raises=False, **keywords):
    return Network({"a": Flood(), "b": Sink(), "c": Sink(raises)}, **keywords)


def failing():
    return flood(always=[few])


@pytest.mark.parametrize("engine", ["tabled", "reference"])
def test_the_search_ends_and_says_what_is_undecided(engine):
    result = check(failing(), max_states=LIMIT, engine=engine)
    assert result[few].failed
    assert result["no_exception"].undecided
    assert (result.stats.stopped, result.stats.diagnosis.kind) == (ANSWERED_EARLY, "infinite")
    assert result.stats.states < LIMIT


def test_the_command_says_it_once(tmp_path):
    done = roamcheck("check", f"{__file__}:failing", cwd=tmp_path)
    assert done.returncode == 1
    assert " ".join((done.stdout + done.stderr).split()).count("further state is undecided") == 1


def test_the_compiled_engine_ends_too():
    result = check(failing(), max_memory=2**30)
    assert result[few].failed
    assert result.stats.stopped == ANSWERED_EARLY


@pytest.mark.parametrize("always", [[], [few]])
def test_an_exception_that_was_found_is_kept(always):
    result = check(flood(raises=True, always=always), max_states=LIMIT)
    assert {*result.traces} == {"no_exception", *(each.__name__ for each in always)}
    assert result.stats.stopped == ANSWERED_EARLY


@pytest.mark.parametrize(
    ("keywords", "options"),
    [
        ({"always": [few, bounded]}, {}),
        ({"sometimes": [few]}, {}),
        ({}, {}),
        ({"always": [few]}, {"properties": ["few", "no_exception"]}),
    ],
)
def test_the_search_goes_on_while_the_answer_may_change(keywords, options):
    assert check(flood(**keywords), max_states=LIMIT, **options).stats.states == LIMIT


class Counter(Node):
    count = 0

    def start(self):
        self.set_timer("again")

    def timeout(self, name):
        self.count += 1
        self.set_timer("again")
        if self.count == 1_500:
            raise OverflowError


def low(a):
    return a.count < 2


def test_growth_that_proves_nothing_hides_no_exception():
    assert {*check(Network({"a": Counter()}, always=[low])).traces} == {"low", "no_exception"}
