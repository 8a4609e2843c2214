"""What the explorer's pages say: headlines, choices, marks and the answers of the search box."""

import random
import re
from dataclasses import dataclass, replace
from enum import Enum
from functools import partial
from html import unescape
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import pytest

from roamcheck import Inject, Network, Node, load
from roamcheck.app.pages.explorer import Explorer
from roamcheck.app.pages.export import page_presenter
from roamcheck.checker.core.check import CheckSetup
from roamcheck.checker.core.check_system import check_system
from roamcheck.checker.core.results.replay import Execution
from roamcheck.checker.support.options import EngineOptions
from support.networks import Lamp

CAFE = Path(__file__).parents[3] / "examples" / "classes" / "cafe.py"
Mode = Enum("Mode", "IDLE BUSY")


def text_of(markup):
    return unescape(re.sub("<[^>]*>", "", markup))


class Visit:
    """Follows the links of an explorer's pages, without a server."""

    def __init__(self, model, selected="", **options):
        setup = CheckSetup(diagnoses=False, choose_merging=False, tries_assumptions=False)
        options = EngineOptions(max_states=300, reduce=False, **options)
        system = load(model) if isinstance(model, Network) else model
        self.result = check_system(system, options=options, setup=setup)
        self.explorer = Explorer(self.result, "t")
        self.open(f"?of={selected}")

    def open(self, address):
        query = parse_qs(urlsplit(unescape(address)).query)
        self.steps = tuple(int(n) for run in query.get("run", []) for n in run.split("."))
        (selected,) = query.get("of", [""])
        self.page = self.explorer.respond(self.explorer.page, Execution(self.steps), selected)
        links = re.findall(r'<li><a href="([^"]*)"><b>\+</b>(.*?)</a>', self.page)
        self.choices = [(text_of(label).strip(), address) for address, label in links]
        self.labels = [label for label, _ in self.choices]
        self.headline = text_of(re.search("<h1.*?</h1>", self.page)[0])
        self.header = text_of(re.search("(?s)<header.*?</header>", self.page)[0])
        disabled = re.search('<details class="disabled">.*?</details>', self.page)
        self.disabled = re.findall("<li>(.*?)</li>", disabled[0]) if disabled else []
        return self

    def take(self, *texts):
        for text in texts:
            self.open(next(address for label, address in self.choices if text in label))
        return self

    def undo(self):
        return self.open(re.search('href="([^"]*)">undo', self.page)[1])

    def find(self, text, node=""):
        """Return the steps to the state that the search goes to, and keep the search's remark."""
        find = partial(self.explorer.find, node=node)
        found, self.remark = self.explorer.respond(find, Execution(self.steps), text)
        return found.steps


class Learner(Node):
    """Gains a field when it receives a message."""

    def __init__(self):
        self.mode, self.log, self.pair, self.peer, self.count = Mode.IDLE, [], (), None, 0
        self.ports = {"b1": 80}

    def receive(self, sender, message):
        self.last, self.mode, self.pair, self.peer = message, Mode.BUSY, (1, 2), 7
        self.log.append(Lamp())


@pytest.fixture(scope="module")
def cafe():
    return Visit(load(CAFE))


@pytest.fixture(scope="module")
def learner():
    return Visit(Network({"a": Learner()}, moves=[Inject("a", "go")]))


@pytest.mark.parametrize(
    ("condition", "error"),
    [
        ("s.got and s.gott", "unknown field 'gott'"),
        ("s.got and not s.gott", "unknown field 'gott'"),
        ("1 < len(s.got) < s.gott", "unknown field 'gott'"),
        ("s.got[0] == s.gott", "unknown field 'gott'"),
        ("s.got and s.got[0].kind", "unknown field 'kind'"),
        ("s.got and t.got", "unknown node 't'"),
        ("s.got and s.got.count(1)", "is not supported"),
        ("s.got and s.got > 1", "cannot compare"),
        ("s.got == {'news'}", "Seen in s.got: (), ('news',)"),
        ("len(s.got) != '1'", "Seen in len(s.got): 0, 1"),
        ("len(s.got) in (1, '2')", "'2' equals nothing"),
        ("'newz' not in s.got", "Seen in s.got: 'news'."),
        ("s.got[0] == b1", "Put it in quotes: 'b1'"),
        ("s.got[0] in (b1, b2)", "Put it in quotes: 'b1'"),
        ("s not in b2.guests", "Put it in quotes: 's'"),
        ("count == 1", "unknown node 'count'"),
        ("news in s.got", "put it in quotes"),
    ],
)
def test_search_reports_a_mistake_wherever_it_stands(cafe, condition, error):
    cafe.find(condition)
    assert error in cafe.remark


@pytest.mark.parametrize("guests", ["['s']", "('s',)", "{'s'}"])
def test_search_compares_a_set_with_any_literal(cafe, guests):
    expected = cafe.find("'s' in b2.guests")
    assert expected
    assert cafe.find(f"b2.guests == {guests}") == cafe.find(f"{guests} <= b2.guests") == expected


@pytest.mark.parametrize(
    "condition", ["a.last == 'go'", "a.log and a.last", "a.pair[1] == 2", "a.peer and a.peer > 3"]
)
def test_search_reads_values_that_appear_only_later(learner, condition):
    assert len(learner.find(condition)) == 1


@pytest.mark.parametrize(
    ("text", "steps", "remark"),
    [
        ("len(a.pair) > 5 and a.pair[5]", 0, "No state reachable"),
        ("a.peer == 7 and not a.log", 0, "No state reachable"),
        ("a.ports['B1']", 0, "Seen in a.ports: 'b1'."),
        ("a.peer != 7", 0, "This state already"),
        ("a.peer == 7 or a.peer == 8", 1, "Seen in a.peer: None, 7."),
        ("a.mode == 'BUSY'", 0, "compare its .name"),
        ("a.mode.name == 'BUSY'", 1, ""),
        ("a.log[0].onn", 0, "unknown field 'onn'"),
        ("peer 8", 0, "No state reachable"),
    ],
)
def test_search_tells_false_from_mistaken(learner, text, steps, remark):
    assert len(learner.find(text)) == steps
    assert remark in learner.remark


@pytest.mark.quick
def test_a_condition_reads_stored_fields_and_text_reads_the_selected_panel():
    scenario = Visit(load("client-then-broker"))
    assert not scenario.find("'s1' in b2.timestamps")
    assert "Seen in b2.timestamps: ('s1', " in scenario.remark
    assert not scenario.find("'b3' in b2.routes")
    assert "unknown field 'routes'" in scenario.remark
    assert len(scenario.find("via b3", "b2")) > len(scenario.find("via b3"))


MIMICKED = (10, 1, -1, (1, 2), Mode.BUSY, "a", "a.a == 0", "1 < 2", "a.local")


@dataclass(frozen=True)
class Mimic:
    """Shows rows that are valid Python, and even conditions that are true from the start."""

    a: object = 0

    def receive(self, sender, message):
        return replace(self, a=message), []


@pytest.mark.parametrize(
    "model",
    [
        Network({"a": Mimic()}, moves=[[Inject("a", each) for each in MIMICKED]]),
        "client-then-broker",
        "client-migration-publish",
        "child-above-parent",
        CAFE,
        CAFE.parents[1] / "cafe.py",
        CAFE.with_name("lease.py"),
    ],
)
def test_search_finds_every_row_of_every_panel(model):
    visit, draw = Visit(load(model)), random.Random(0)

    def texts_after(steps):
        """Return each whole row and each item, as a browser copies them, with its node."""
        trace = visit.explorer.trace(Execution(steps))
        return [
            (node, text)
            for node, rows in page_presenter(trace).node_tables(trace.vectors[-1]).items()
            for label, items in rows
            for text in (f"{label}\t{', '.join(items) or '–'}", *items)
        ]

    distances, steps = {}, ()  # the steps after which a random walk first shows each text
    while True:
        distances = dict.fromkeys(texts_after(steps), len(steps)) | distances
        enabled = visit.explorer.enabled(visit.explorer.trace(Execution(steps)).vectors[-1])
        if not enabled or len(steps) == 10:
            break
        steps += (draw.choice(enabled),)
    assert any(distances.values())
    for (node, text), distance in distances.items():
        steps = visit.find(text, node)
        assert len(steps) <= distance
        assert any(name == node and text in shown for name, shown in texts_after(steps)), text


def test_all_of_45_enabled_moves_are_offered():
    visit = Visit(Network({"a": Lamp()}, moves=[Inject("a", n) for n in range(45)]))
    assert len(set(visit.labels)) == 45
    assert "45 steps are enabled" in visit.header


def test_marks_name_their_property():
    visit = Visit(load(CAFE), "arrives")
    visit.take("input news", "b2 receives", "s receives", "s leaves", "s receives")
    assert '<h1 class="bad">' in visit.page
    assert [label.endswith("safe for arrives") for label in visit.labels] == [True]


@pytest.mark.quick
def test_headline_reports_the_required_property_that_the_terminal_does():
    visit = Visit(load("client-then-broker"))
    assert visit.result.culprit() == "routing-converged"
    assert visit.labels[0].endswith("for routing-converged")
    while "hop-count-exact (not required)." not in visit.header:
        visit.take("")
    assert visit.headline == "After 6 steps, no required property is violated."
    visit.take(*[""] * 6)
    assert visit.headline == visit.result.cause("routing-converged")
    assert visit.take("").headline == "Step 12 violated “routing-converged”."
    visit.open(re.search(r'href="([^"]*)">hop-count-exact', visit.page)[1])
    assert "hop count" in visit.headline
    assert "“hop-count-exact” is not required" in visit.header


def test_headline_reports_a_leads_to_that_fails_at_the_end_of_any_path():
    stays_on = lambda a: a.on, lambda a: not a.on
    moves = [Inject("a", "on"), Inject("b", "on")]
    visit = Visit(Network({"a": Lamp(), "b": Lamp()}, moves=moves, leads_to=[stays_on]))
    for first, second in ("ab", "ba"):
        visit.open("").take(f"{first} receives", f"{second} receives")
        assert '<h1 class="bad">' in visit.page


class Chooser(Node):
    def __init__(self):
        self.picked = None

    def receive(self, sender, message):
        self.picked = self.choose(["`x`", "<y>"])


def test_different_choices_have_different_labels():
    losses = Visit(load(CAFE, params={"losses": 1})).take("input news").labels
    assert ["from b1 to s is lost" in label for label in losses if "lost" in label] == [False, True]
    first, second = Visit(Network({"a": Chooser()}, moves=[Inject("a", "go")])).labels
    assert first.startswith("a receives input go a: chooses '`x`'")
    assert second.startswith("a receives input go a: chooses '<y>'")
    twins = Visit(Network({"a": Lamp()}, moves=[Inject("a", "on"), Inject("a", "on")])).labels
    assert len(set(twins)) == len(twins) == 2


class Sleeper(Node):
    def start(self):
        self.set_timer("wake", 5)

    def receive(self, sender, message):
        pass

    def timeout(self, name):
        pass


def test_undo_takes_back_a_whole_wait():
    visit = Visit(Network({"a": Sleeper()}, moves=[Inject("a", "on")], latency=1))
    before = visit.take("input").steps
    visit.open(visit.choices[-1][1])
    assert len(visit.steps) > len(before) + 1
    assert visit.undo().steps == before
    assert visit.undo().steps == ()


def test_disabled_moves_are_explained_in_words():
    scenario = Visit(load("client-then-broker")).take("s1 detaches")
    assert scenario.disabled[:2] == [
        "s1 detaches: has already happened",
        "b3 migrates to b2: only after “s1 attaches to b1”",
    ]
    assert "t0-" not in scenario.page
    moves = [[Inject("a", "`on`"), Inject("a", "off")]]
    visit = Visit(Network({"a": Lamp(), "b": Lamp()}, moves=moves, crashes=1))
    assert "a receives input off: only after “a receives input `on`”" in visit.disabled
    visit.take("`on`")
    assert "a receives input `on`: has already happened" in visit.disabled


def test_a_guard_shows_its_code_without_backticks():
    visit = Visit(Network({"a": Lamp()}, may=[Inject("a", "on")], at_most=1)).take("input")
    assert visit.disabled == [
        'a receives input on: only if the <code class="inline">at_most</code> budget is not used up'
    ]
