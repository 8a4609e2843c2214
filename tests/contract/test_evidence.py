"""No entrance passes unless it has judged what it was asked to.

Each row of `WAYS` is a way to judge nothing. It goes through every entrance, and so does its
control, which differs only in what lets the property be judged.
"""

import sys
from pathlib import Path
from typing import NamedTuple

import pytest

import roamcheck as api
from roamcheck.checker.support import forks
from roamcheck.checker.sweeps.comparison import stages
from roamcheck.checker.verdicts.ending import Word
from support.commands import roamcheck as command
from support.endings import closing

pytestmark = pytest.mark.filterwarnings("ignore::roamcheck.RoamcheckWarning")

MODELS = Path(__file__).parent / "models" / "unjudged.py"
HEAD = """
format = "roamcheck-scenario/4"
network = { brokers = ["b1"], leaders = ["b1"] }
filters.f1 = { topic = "a" }
publishers.p1 = { at = "b1" }
start = { subscriptions = "settled" }
events.e1 = { from = "p1", attributes = { topic = "a" } }
"""
SUBSCRIBER = 'subscribers.s1 = { at = "b1", filters = ["f1"] }\n'
PUBLISH = '[[moves]]\nid = "m1"\ndo = "publish"\nevent = "e1"\n'
DECLINE = """
[[moves]]
id = "m2"
do = "detach"
subscriber = "s1"
after = ["m1"]
when = "quiescent"
[[moves]]
id = "m3"
do = "attach"
subscriber = "s1"
to = "b1"
replay = false
after = ["m2"]
when = "quiescent"
"""
SCENARIOS = {
    "owed": HEAD + SUBSCRIBER + PUBLISH,
    "unpublished": HEAD + SUBSCRIBER,
    "unsubscribed": HEAD + PUBLISH,
    "declined": HEAD + SUBSCRIBER + PUBLISH + DECLINE,  # the repair has no such move
}


class Way(NamedTuple):
    """A question that judges nothing, and the options that make its control."""

    verb: str
    options: dict  # with the model as "target"
    control: dict
    accept: tuple[str, ...] = ()  # the warnings whose acceptance lets it pass; none: nothing does


def model(name):
    return {"target": f"{MODELS}:{name}"}


def scenario(name, **options):
    return {"target": f"{name}.toml", "protocol": "mft-pubsub-r", **options}


RUNS = {"examples": 12, "strategy": "random"}
GRAPHS = {"nodes": 2, "steps": 80, **RUNS}
HUNT = {"protocol": "mft-pubsub-r", "brokers": 2, "moves": 6, **RUNS}
SCOPE = {"protocol": "mft-pubsub-r", "brokers": 1, "concurrent_moves": 1}
JUDGED = {"params": {"judged": True}}
OWED = scenario("owed")
VACUOUS = ("vacuous:delivered", "vacuous:eventual-delivery")
# The repair counts no hops.
HOPS = {"properties": ["hop-count-exact", "delivered"]}
NO_HOPS = {"properties": ["delivered"]}
UNSUPPORTED = ("unsupported-property:hop-count-exact",)
MIGRATING = {"protocol": f"{MODELS}:migrating"}
BASE = {"protocol": "mft-pubsub-r"}
WAYS = {
    "no scenario applies": Way("check", scenario("declined"), OWED),
    "no property applies": Way("check", OWED | {"properties": ["hop-count-exact"]}, NO_HOPS),
    "one property does not apply": Way("check", OWED | HOPS, NO_HOPS, UNSUPPORTED),
    "one property does not apply, scope": Way("check", SCOPE | HOPS, NO_HOPS, UNSUPPORTED),
    "one property does not apply, hunt": Way("hunt", HUNT | HOPS, NO_HOPS, UNSUPPORTED),
    "no event is published": Way(
        "check", scenario("unpublished"), OWED, (*VACUOUS, "unused-entry")
    ),
    "no one subscribes": Way("check", scenario("unsubscribed"), OWED, VACUOUS),
    "no rest": Way("check", model("restless"), JUDGED),
    "no rest, hunt": Way("hunt", model("restless") | GRAPHS, JUDGED),
    "no rest, pubsub": Way(
        "check", model("ticking") | {"properties": ["no_loss"]}, model("direct")
    ),
    "a timer never fires": Way(
        "check", model("deaf") | {"properties": ["no_loss"]}, model("direct")
    ),
    "no trigger": Way("check", model("untriggered"), JUDGED, ("vacuous",)),
    "no trigger, scope": Way(
        "check", model("untriggered") | {"nodes": 2, "moves": 0}, JUDGED, ("vacuous",)
    ),
    "no trigger, hunt": Way("hunt", model("untriggered") | GRAPHS, JUDGED, ("never-judged",)),
    "an unused variant": Way("check", OWED | MIGRATING, BASE, ("unused-function",)),
    "an unused variant, scope": Way("check", SCOPE | MIGRATING, BASE, ("unused-function",)),
    "an unused variant, hunt": Way(
        "hunt",
        HUNT | MIGRATING | {"kinds": "client-move"},
        {"kinds": "migrate", "brokers": 3},
        ("unused-function",),
    ),
    "no finished search": Way("check", OWED | {"max_states": 2}, {"max_states": 1000}),
    "no finished run": Way("hunt", HUNT | {"steps": 1}, {"steps": 5000}),
    "no run within the bounds": Way("check", model("out_of_bounds"), JUDGED),
    "no run within the bounds, hunt": Way("hunt", model("out_of_bounds") | GRAPHS, JUDGED),
}
# These verbs have no sweep and no marker.
CHANCES = {"at_most": 0.5}
COMPARED = {"target": MIGRATING["protocol"], "brokers": 3, "seeds": 10, "scenarios": "owed.toml"}
PROVED = {"target": "simple-routing", "properties": ["well-formed"]}
OTHER_WAYS = {
    "no trigger, probability": Way(
        "probability", model("untriggered") | CHANCES, JUDGED, ("vacuous",)
    ),
    "no one subscribes, probability": Way(
        "probability", scenario("unsubscribed") | CHANCES, OWED, ("vacuous",)
    ),
    "no route, proof": Way("prove", model("routeless") | {"peers": 3}, JUDGED),
    "no proof applies": Way("prove", PROVED | {"properties": ["arrow"]}, PROVED),
    "one proof does not apply": Way(
        "prove", PROVED | {"properties": ["well-formed", "arrow"]}, PROVED
    ),
    "an unused variant, comparison": Way(
        "compare", COMPARED | {"brokers": 1}, COMPARED, ("unused-function",)
    ),
}
TESTS = """
import pytest

def test_fixture(roamcheck):
    roamcheck({target!r}, **{options!r}).holds()

@pytest.mark.roamcheck({target!r}, **{options!r})
def test_marker():
    pass

@pytest.mark.roamcheck({target!r}, **{options!r})
def test_marker_beside_unused_fixtures(roamcheck, roamcheck_answer):
    pass
"""


@pytest.fixture(autouse=True)
def scenario_files(empty_folder):
    for name, text in SCENARIOS.items():
        Path(f"{name}.toml").write_text(f'name = "{name}"\n{text}')


def words(verb, target, options):
    names = {"properties": "property", "params": "set", "examples": "seeds"}
    yield from (verb, *filter(None, [target]))
    for name, given in options.items():
        values = given if isinstance(given, list | tuple) else [given]
        if isinstance(given, dict):
            values = [f"{key}={value}" for key, value in given.items()]
        yield from (f"--{names.get(name, name).replace('_', '-')}={each}" for each in values)


def passing_entrances(out, verb, target=None, **options):
    """Return whether each entrance passes."""
    commands = {
        verb: command(*words(verb, target, options), "--workers=1"),
        "sweep": command(*words("sweep", target, options), "--master=none", "--out", out),
        "report": command("report", out, "--master=none"),
    }
    for done in commands.values():
        assert Word(closing(done.stdout).word).exit_code == done.returncode, done
    passes = {name: done.returncode == 0 for name, done in commands.items()}
    result = getattr(api, verb)(target, **options)
    assert result.exit_code == commands[verb].returncode
    passes |= {"Python": result.ok, "passes_strict": result.passes_strict}
    return passes | passing_tests(f"test_{out}.py", TESTS.format(target=target, options=options))


def passing_tests(name, source):
    """Run the tests in this process. Unlike pytester, this unloads no module afterwards."""
    passes = {}

    class Recorder:
        def pytest_runtest_logreport(self, report):
            passes[report.head_line] = report.passed and passes.get(report.head_line, True)

    Path(name).write_text(source)
    unused = [f"-pno:{each}" for each in ("cacheprovider", "xdist", "hypothesispytest", "timeout")]
    pytest.main([name, "--import-mode=importlib", *unused], [Recorder()])
    del sys.modules[Path(name).stem]
    return passes


@pytest.mark.parametrize("name", WAYS)
def test_only_a_judgement_or_an_accepted_warning_passes(name):
    way = WAYS[name]
    unjudged = passing_entrances("unjudged", way.verb, **way.options)
    assert len(unjudged) == 8
    assert unjudged == dict.fromkeys(unjudged, False)
    everywhere = dict.fromkeys(unjudged, True)
    assert passing_entrances("control", way.verb, **way.options | way.control) == everywhere
    if way.accept:
        options = way.options | {"accept": way.accept}
        # A marker asserts each property that it names, and no warning can excuse a false assertion.
        markers = {name: "properties" not in options for name in everywhere if "marker" in name}
        assert passing_entrances("accepted", way.verb, **options) == everywhere | markers


def exit_codes(out, verb, target, **options):
    """Return the exit codes of the command, and of its twin in Python if it has one."""
    stored = {"out": out} if verb == "compare" else {}
    done = command(*words(verb, target, options | stored))
    assert Word(closing(done.stdout).word).exit_code == done.returncode, done
    if verb == "compare":
        return {done.returncode, api.compare(target, out=out, resume=True, **options).exit_code}
    if verb == "probability":
        at_most = options.pop("at_most")
        loaded = {name: options.pop(name) for name in ("protocol", "params") if name in options}
        result = api.probability(api.load(target, **loaded), **options)
        return {done.returncode, result.exit_code(at_most)}
    if target == PROVED["target"]:
        return {done.returncode}
    return {done.returncode, api.prove(target, **options).exit_code}


@pytest.mark.parametrize("name", OTHER_WAYS)
def test_comparisons_proofs_and_probabilities_have_the_same_gate(name, monkeypatch):
    monkeypatch.setattr(stages, "LEAST_HUNTED", 4)
    monkeypatch.setattr(stages, "LEAST_MEASURED", 2)
    monkeypatch.setattr(forks, "unasked_workers", lambda: 1)
    way = OTHER_WAYS[name]
    assert exit_codes("unjudged", way.verb, **way.options) == {3}
    assert exit_codes("control", way.verb, **way.options | way.control) == {0}
    if way.accept:
        assert exit_codes("accepted", way.verb, **way.options, accept=way.accept) == {0}


@pytest.mark.parametrize("verb", ["check", "sweep"])
def test_one_scenario_that_applies_is_enough(verb):
    def exit_code(out, *arguments):
        stored = ["--master=none", "--out", out] if verb == "sweep" else []
        return command(verb, *arguments, "--protocol=mft-pubsub-r", *stored).returncode

    assert exit_code("one", "declined.toml", "owed.toml") == 0
    assert exit_code("none", "declined.toml") == 3
    assert exit_code("lenient", "declined.toml", "--no-strict") == 3


@pytest.mark.parametrize(("protocols", "code"), [(["all"], 0), (["mft-pubsub", "mft-pubsub-r"], 3)])
def test_a_sweep_checks_each_protocol_that_it_names(protocols, code):
    options = {"protocol": protocols, "properties": "no-phantom", "master": "none", "out": "rows"}
    done = command(*words("sweep", "declined.toml", options))
    assert done.returncode == code
    assert ("nothing was checked for mft-pubsub-r" in done.stdout) == bool(code)
