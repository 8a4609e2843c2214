"""What a page of a run says, without a browser."""

from __future__ import annotations

import json
import random
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, replace
from html import unescape
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest

from roamcheck import ALL, Network, System, Tell, Trace, check, load, replay
from roamcheck.app.explorer import export as forms
from roamcheck.app.explorer import network_view, page, pubsub_view, shiviz
from roamcheck.app.explorer.condition import ConditionError, parse
from roamcheck.app.explorer.server import Explorer
from roamcheck.checker.outlook import Endings
from roamcheck.checker.pubsub.presenter.explanations import SENTENCES, breach
from roamcheck.checker.sampling.lazy_graph import Graph
from roamcheck.checker.traces import export
from roamcheck.checker.traces.replay import Execution, build_trace
from roamcheck.checker.verdict import Violated
from roamcheck.model.interface import Disabled, Model, fire
from roamcheck.spec.properties import PROPERTIES
from support.networks import Lamp

CAFE = str(Path(__file__).parents[3] / "examples" / "cafe.py")
TRACES = sorted((Path(__file__).parents[3] / "traces").glob("*.jsonl"))


@pytest.mark.parametrize("path", TRACES, ids=lambda path: path.stem)
@pytest.mark.integration
def test_the_crosses_are_what_is_told_as_lost_or_gone(path: Path) -> None:
    found = replay(path)
    told = str(found)
    shown = page.svg(pubsub_view.picture(found))
    lacks = shown.count(">no e")  # a cross below the line of who is left without
    falls = shown.count(">link falls<")
    crosses = shown.count('class="cross"') - lacks - falls
    assert crosses == told.count("is gone with the link") + told.count("the radio loses")


def random_trace(system: System, seed: int) -> Trace:
    """Return a random execution of at most thirty steps."""

    def walk(model: Model) -> Trace:
        graph, chance, steps = Graph(model), random.Random(seed), list[int]()
        node = graph.initial()
        while len(steps) < 30 and (edges := [e for e in graph.out(node) if e[1] is not node]):
            step, node = chance.choice(edges)
            steps.append(step)
        return build_trace(system, model, Execution(tuple(steps)), engine="explore")

    return system.with_model(walk)


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize(
    ("scenario", "reading"),
    [
        ("loss-silent-event", {"acknowledged-links": "on"}),
        ("crash-volatile", {"custody": "on"}),
        ("free-star", {}),
    ],
)
def test_any_run_can_be_shown(
    scenario: str, reading: dict[str, str], seed: int, tmp_path: Path
) -> None:
    system = load(scenario, protocol="mft-pubsub-r", reading=reading, world="ideal")
    random_trace(system, seed).save(tmp_path / "trace.jsonl")
    found = replay(tmp_path / "trace.jsonl")
    told, shown = str(found), pubsub_view.picture(found)
    ends = [arrow.message.fate for arrow in shown.arrows]
    assert ends.count("gone") + ends.count("returned") == told.count("is gone with the link")
    assert ends.count("lost") == told.count("the radio loses")
    assert export.mermaid(found).startswith("sequenceDiagram")


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("links", [{"duplicates": ALL, "order": "any"}, {"duplicates": 1}])
def test_what_is_under_way_in_the_end_is_what_the_links_hold(links: Any, seed: int) -> None:
    trace = random_trace(load(replace(network_of("cafe"), losses=1, **links)), seed)
    arrows = network_view.picture(trace).arrows
    held = len(trace.states[-1].in_flight)
    assert sum(arrow.message.ended is None for arrow in arrows) == held


def test_what_was_broken_once_stays_a_breach() -> None:
    lamp = {"a": Lamp()}
    net = Network(lamp, [], [[Tell("a", "on"), Tell("a", "off")]], always=[dark])
    result = check(net)
    steps = [n for n, step in enumerate(result.model.steps) if step.action == "tell"]
    text = Explorer(result, "t").page(Execution(tuple(steps)), "")
    assert "Step 1 has broken “dark”; nothing is wrong now." in text
    assert "broken in step 1" in text


def dark(a: Any) -> bool:
    return not a.on


def test_each_property_has_its_sentence() -> None:
    assert SENTENCES.keys() == PROPERTIES.keys()


@pytest.mark.parametrize("path", TRACES, ids=lambda path: path.stem)
def test_a_sentence_has_no_gaps(path: Path) -> None:
    found = replay(path)
    told = breach(found, found.system.presenter.messages(found))
    assert "?" not in told.sentence + told.detail
    assert told.sentence


def test_the_step_that_decides_is_the_first_after_which_all_goes_wrong() -> None:
    found = replay(next(path for path in TRACES if path.stem == "modular.no-duplicate"))
    states = found.vectors
    (of,) = [of for of in found.model.properties if of.name == "no-duplicate"]
    endings = Endings(found.model, of)
    decides = endings.decisive(states)
    assert decides == 6
    before, after = (Endings(found.model, of).after(states[n]) for n in (decides - 1, decides))
    assert before is not None
    assert after is not None
    assert (before.name, after.name) == ("can fail", "must fail")


def test_what_can_come_of_a_state_does_not_depend_on_what_was_asked_before() -> None:
    found = check(network_of("phone"))
    model = found.model
    (of,) = model.properties
    assert isinstance(found.verdicts[of.name], Violated)
    endings, start = Endings(model, of), model.initial_states[0]
    after = [fire(model, step, start) for step in model.steps]
    states = [state for state in after if not isinstance(state, Disabled) and state != start]
    names = [endings.after(state).name for state in states]  # type: ignore[union-attr]
    assert sorted(names) == ["can fail", "must fail"]
    assert [endings.after(state).name for state in states] == names  # type: ignore[union-attr]


@dataclass(frozen=True)
class Clock:
    at: int = 0
    broken: bool = False

    def timers(self) -> dict[str, int]:
        return {"tick": 1}

    def timeout(self, _: str) -> Any:
        return replace(self, at=1 - self.at)

    def receive(self, _: str | None, word: str) -> Any:
        return replace(self, broken=True)


def works(a: Any) -> bool:
    return not a.broken


def test_a_run_that_never_ends_may_go_well() -> None:
    net = Network({"a": Clock()}, may=[Tell("a", "break")], at_most=1, always=[works])
    model = check(net).model
    fate = Endings(model, model.properties[0]).after(model.initial_states[0])
    assert fate is not None
    assert fate.name == "can fail"


def network_of(example: str) -> Network:
    """The network of one of the examples."""
    return load(Path(CAFE).with_name(f"{example}.py")).network


# ---- networks of one's own -----------------------------------------------------------------------

HOSTILE = "<script>alert(1)</script>\"'"


@dataclass(frozen=True)
class Inbox:
    got: tuple[str, ...] = ()

    def receive(self, _: str | None, word: str) -> Any:
        if self.got:
            return replace(self, got=(*self.got, word))
        return Inbox((word,)), [(HOSTILE, word), ("b", word)]


def empty(b: Any) -> bool:
    return not b.got


def hostile() -> Trace:
    """A run in which names and words are not what one hopes for."""
    net = Network(
        {HOSTILE: Inbox(), "b": Inbox()}, moves=[Tell(HOSTILE, HOSTILE * 300)], always=[empty]
    )
    return check(replace(load(net), factory_name=HOSTILE)).traces["empty"]


def hostile_page() -> str:
    picture = network_view.picture(hostile())
    return page.of_trace(picture, f"{HOSTILE}.jsonl", HOSTILE, [f"roamcheck replay {HOSTILE}"])


def test_a_message_that_is_lost_is_said_to_be() -> None:
    shown = network_view.picture(check(load(CAFE, losses=1)).traces["arrives"])
    assert "news is lost" in [row.brief for row in shown.rows]
    assert sorted(arrow.message.fate for arrow in shown.arrows) == ["gone", "lost"]


def test_hostile_names_are_text() -> None:
    text = hostile_page()
    assert "<script>alert" not in text
    assert "alert(1)" in text
    assert len(text) < 300_000


def test_shiviz_reads_each_event_with_its_clock() -> None:
    trace = hostile()
    lines = shiviz.log(network_view.picture(trace)).splitlines()[2:]
    clocks = [json.loads(re.fullmatch(r"\S* (\{.*\})", line)[1]) for line in lines[1::2]]  # type: ignore[index]
    assert len(lines) == 2 * trace.length
    assert clocks[-1] == {shiviz.host_name(HOSTILE): 1, "b": 1}


# ---- conditions ----------------------------------------------------------------------------------

NODES = {"a": Inbox(("x", "y")), "b": Inbox()}


@pytest.mark.parametrize(
    ("text", "holds"),
    [
        ("len(a.got) > 1", True),
        ('"x" in a.got and not b.got', True),
        ('a.got[0] == "y" or a.got == ("x", "y")', True),
        ("1 < len(a.got) < 2", False),
        ("len(b.got) and b.got[0] == 1", False),
        ("-1 == len(b.got)", False),
    ],
)
def test_a_condition_is_asked_of_the_nodes(text: str, holds: bool) -> None:
    assert parse(text, NODES)(NODES) is holds


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("", "write a condition"),
        ("a.got ==", "cannot be read"),
        ("c.got", "no node 'c', only a, b"),
        ("a.gone", "no field is called 'gone'; there are got"),
        ("a.__class__", "no field is called '__class__'"),
        ("a.receive(1, 2)", "only names, fields"),
        ("().__class__", "it has none"),
        ("__import__('os')", "only names, fields"),
        ("[x for x in a.got]", "only names, fields"),
        ("a.got < 1", "cannot be compared so"),
        ("a.got[7]", "no part 7 of 2"),
        ("2 ** 99999999", "only names, fields"),
    ],
)
def test_nothing_else_can_be_said(text: str, says: str) -> None:
    with pytest.raises(ConditionError, match=re.escape(says)):
        parse(text, NODES)


def test_a_long_run_is_a_small_page() -> None:
    (path,) = [path for path in TRACES if path.stem == "figure-4"]
    text = forms.render(replay(path), "html", path)
    assert len(text.encode()) < 300_000


# ---- the server ----------------------------------------------------------------------------------


@pytest.fixture
def server(tmp_path: Path) -> Iterator[subprocess.Popen[str]]:
    command = [sys.executable, "-m", "roamcheck", "explore", CAFE, "--no-browser", "--json", "-"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, cwd=tmp_path) as found:
        yield found
        found.kill()


def test_explore_serves_this_machine_alone_until_it_is_interrupted(
    server: subprocess.Popen[str], tmp_path: Path
) -> None:
    assert server.stdout is not None
    address = json.loads(server.stdout.readline())["address"]
    with urlopen(address) as page:
        assert "Content-Security-Policy" in page.headers
        text = page.read().decode()
    links = [unescape(link) for link in re.findall(r'href="([^"]*)">once<', text)]
    way = next(link for link in links if "run=&" not in link)
    host = address.rsplit("/", 2)[0]
    with urlopen(host + way.replace("/?", "/trace?")) as kept:
        (tmp_path / "mine.jsonl").write_bytes(kept.read())
    for wrong in (f"{host}/", f"{address}?run=999", f"{address}?run=x", f"{address}../../"):
        with pytest.raises(HTTPError, match="404"):
            urlopen(wrong)
    with pytest.raises(HTTPError, match="403"):
        urlopen(Request(address, headers={"Host": "elsewhere.example"}))
    server.send_signal(signal.SIGINT)
    assert server.wait(10) == 0
    again = ["replay", "mine.jsonl", "--model", CAFE]
    told = subprocess.run(
        [sys.executable, "-m", "roamcheck", *again], capture_output=True, text=True, cwd=tmp_path
    )
    assert "once, 5 steps, recorded by explore; every step has been" in told.stdout
