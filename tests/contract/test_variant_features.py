"""Every feature of a variant takes effect at every entrance and beside every other feature.

The exceptions are listed with their reasons, in `REFUSED` and `IDLE`. A new keyword of `variant`
or `Timer` needs code in models/features.py. A new command, function or kind of question needs a row
in `ENTRANCES` or `TAKES_NO_VARIANT`.

To be cheap, an entrance runs twice, and each variant has many features. The two `TRAITS` are only
passed along there; their effect is tested in `check`.
"""

import inspect
import mmap
import re
import shutil
import sys
import tomllib
from contextlib import contextmanager
from itertools import combinations
from pathlib import Path
from random import Random

import pytest

import roamcheck
from roamcheck import RoamcheckError, Timer, UsageError, pubsub, variant
from roamcheck.app.cli.group import COMMANDS
from roamcheck.checker.cluster.session import spark_session
from roamcheck.checker.questions.entries import KINDS
from roamcheck.checker.sweeps.comparison import stages
from roamcheck.spec.readings import READINGS, Kind
from support import commands
from support.contract import FOLDER
from support.lazy_names import patch_everywhere

SOURCE, SCENARIO = FOLDER / "features.py", FOLDER / "handover.toml"
PSEUDOCODE, REPAIR = "mft-pubsub", "mft-pubsub-r"
MAX_STATES = 300  # all the features together have far more

# The readings that add a layer to either base, and one that only changes a handler.
LAYERS = {
    reading.name: reading.values[-1]
    for reading in READINGS
    if Kind.FEATURE in reading.kinds and reading.applies_to(REPAIR, False)
}
READING = {"on-return": "reroute", **LAYERS}
KEYWORDS = [*inspect.signature(variant).parameters, *Timer._field_defaults]
FEATURES = [*KEYWORDS, "link_down_sends", "link_property", "net_property", "params", *READING]

TIMERS = {"timers", "subscriber_timers", *Timer._field_defaults}
PROPERTIES = {"always", "when_quiescent", "link_property", "net_property"}
# These two change only the start and the merges, where no code of the variant runs.
TRAITS = {"hops", "reroot_migrates"}
SILENT = {*TRAITS, "name"}  # they never call `took_effect`
ADDITIONS = {*FEATURES} - {"base", "replace", "name", "harmless", "params", *READING}


# ---- watching the variant ------------------------------------------------------------------------


@contextmanager
def effects():
    """Yield a set that ends up with the argument of every call of the variant's `took_effect`.

    A variant must be pure, so it cannot report them itself. Forked workers share the memory.
    """
    flags, seen = mmap.mmap(-1, len(FEATURES)), set()

    def on_start(code, offset):
        if code.co_name != "took_effect":
            return sys.monitoring.DISABLE
        flags[FEATURES.index(sys._getframe(1).f_locals["feature"])] = 1
        return None

    tool, start = sys.monitoring.PROFILER_ID, sys.monitoring.events.PY_START
    sys.monitoring.use_tool_id(tool, "effects")
    sys.monitoring.register_callback(tool, start, on_start)
    sys.monitoring.set_events(tool, start)
    try:
        yield seen
    finally:
        sys.monitoring.free_tool_id(tool)
    seen.update(feature for k, feature in enumerate(FEATURES) if flags[k])


class Case:
    """A variant's file in the current folder, and the options that complete its features."""

    def __init__(self, base, features, fails=False):
        self.params = {"is_set": True} if "params" in features else {}
        self.reading = {name: READING[name] for name in READING if name in features}
        self.options = {"protocol": "mine.py", "params": self.params, "reading": self.reading}
        shutil.copy(SCENARIO, "handover.toml")
        call = f"build({base!r}, {sorted(features)}, is_set, {fails})"
        factory = f"\n\ndef protocol(is_set: bool = False):\n    return {call}\n"
        Path("mine.py").write_text(SOURCE.read_text() + factory)

    def command(self, line):
        """Run a command, and return its output. Raises UsageError if it refuses."""
        options = [f"--set={name}={value}" for name, value in self.params.items()]
        options += [f"--reading={name}={value}" for name, value in self.reading.items()]
        line = line.replace("MINE", "--protocol mine.py OPTIONS")
        done = commands.roamcheck(*line.replace("OPTIONS", " ".join(options)).split())
        text = " ".join((done.stdout + done.stderr).split())
        if done.returncode == 2:
            raise UsageError(text)
        assert done.returncode in (0, 1, 3), text
        return text

    def load(self):
        return roamcheck.load("handover.toml", **self.options)

    def enter(self, entrance):
        """Use the variant at an entrance, and return what a user would read."""
        way = ENTRANCES[entrance]
        return self.command(way) if isinstance(way, str) else str(way(self))


# ---- the entrances -------------------------------------------------------------------------------


def explore(case):
    """Return the check that `explore` would serve. No port is opened."""
    served = []

    def serve(result, *_):
        served.append(result)
        raise OSError

    with pytest.MonkeyPatch.context() as monkeypatch:
        patch_everywhere(monkeypatch, "roamcheck.app.pages.server.serve", serve)
        for limit in ("MAX_STATES", "MAX_STATES_IF_UNBOUNDED"):
            monkeypatch.setattr(f"roamcheck.app.cli.commands.explore.{limit}", MAX_STATES)
        try:
            return case.command("explore handover.toml MINE")
        except UsageError:
            if not served:
                raise
    return served[0]


def step(case):
    """Take the steps of some random runs, and return the properties that they violate."""
    choose = Random(0).choice
    first, violated = roamcheck.start("handover.toml", **case.options), []
    for _ in range(20):
        state = first
        for _ in range(30):
            if not (steps := state.enabled):
                break
            state = state.step(choose(steps))
            violated += state.violated
    return violated


def model(case):
    network = pubsub.bundled("mine.py", params=case.params, **case.reading)
    return roamcheck.simulate(network(brokers=2), runs=20)


def classes(case):
    nodes = pubsub.bundled_classes("mine.py", params=case.params, **case.reading)
    return roamcheck.simulate(pubsub.model(*nodes)(brokers=2), runs=20)


SIZE = "--brokers 2 --kinds client-move"
FEW = f"--max-states {MAX_STATES}"
RUNS = "--subscribers 1 --moves 8 --seeds 6"
PAIRS = "--brokers 2 --seeds 10"
STORE = "--master none --out out"
SHORT = "--set lasts=40 --set publishes=35 --set loss=0.45"
# The name of a command or function, and of the question if it can ask several.
ENTRANCES = {
    "check Check": f"check handover.toml MINE {FEW} --workers 1",
    "check Check --cost": f"check handover.toml MINE {FEW} --cost --workers 1",
    "check Scopes": f"check {SIZE} MINE --concurrent-moves 1 {FEW} --workers 1",
    "check Enumeration": f"check --enumerate {SIZE} MINE --unordered {FEW} --workers 1",
    "hunt Hunt": f"hunt {SIZE} MINE {RUNS} --workers 1",
    "hunt Hunt --regressions": f"hunt {SIZE} MINE {RUNS} --regressions --workers 1",
    "hunt Sample": "hunt handover.toml MINE --seeds 30",
    "sweep ScenarioSweep": f"sweep handover.toml MINE {FEW} {STORE}",
    "sweep HuntSweep": f"sweep {SIZE} MINE {RUNS} {STORE}",
    "sweep ScopeSweep": f"sweep {SIZE} MINE --concurrent-moves 1 {FEW} {STORE}",
    "sweep DeliverySweep": f"sweep {SIZE} MINE --loss 0.1 --seeds 1 {STORE}",
    "sweep DeliverySweep --hop": f"sweep {SIZE} MINE --loss 0.1 --hop 0.4 --seeds 2 {STORE}",
    "compare Compare": f"compare mine.py OPTIONS --scenarios handover.toml {PAIRS} --out out",
    "explore": explore,
    "probability": f"probability handover.toml MINE {FEW}",
    "simulate": "simulate handover.toml MINE --seeds 60 --moves 0.1 --finds-out 1-50ms",
    "simulate C2": f"simulate C2 MINE --speed 10 --seeds 1 {SHORT}",
    "evaluate": f"evaluate C2 --protocols mine.py OPTIONS --speeds 10 --seeds 1 {SHORT} {STORE}",
    "prove": "prove mine.py OPTIONS --property well-formed",
    "run": "run handover.toml MINE --tasks --seeds 1",
    "check()": lambda case: roamcheck.check("handover.toml", max_states=MAX_STATES, **case.options),
    "load()": lambda case: roamcheck.check(case.load(), max_states=MAX_STATES),
    "hunt()": lambda case: roamcheck.hunt("handover.toml", examples=30, **case.options),
    "compare()": lambda case: roamcheck.compare(
        **case.options, scenarios="handover.toml", seeds=10, brokers=2, out="out"
    ),
    "probability()": lambda case: roamcheck.probability(case.load(), max_states=MAX_STATES),
    "simulate()": lambda case: roamcheck.simulate(case.load(), runs=30),
    "start()": step,
    "bundled()": model,
    "bundled_classes()": classes,
}


@pytest.fixture(autouse=True)
def small_comparisons(monkeypatch):
    sizes = {
        "LEAST_HUNTED": 2,
        "LEAST_MEASURED": 1,
        "PAIRED_MOVES": "3",
        "LISTED_STATES": MAX_STATES,
        "LATER_STATES": dict.fromkeys(stages.LATER_STATES, 10),
        "WORKLOAD": {"brokers": 2, "subscribers": 1, "moves": 2, "events": 3},
    }
    for name, size in sizes.items():
        monkeypatch.setattr(stages, name, size)


TAKES_NO_VARIANT = {
    **dict.fromkeys(["init", "list", "scenarios"], "it runs no protocol"),
    **dict.fromkeys(
        ["variant()", "counter()", "acyclic()", "linearizable()", "LinkUp()", "LinkDown()"],
        "it declares a part of a model",
    ),
    **dict.fromkeys(["model()", "matches()"], "it serves a user's own classes"),
    **dict.fromkeys(
        [
            *("check Deviations", "check GraphScopes", "hunt GraphHunt", "prove()"),
            *("sweep GridSweep", "sweep GraphHuntSweep", "sweep GraphScopeSweep"),
            *("sweep DeviationSweep", "sweep ModelDeliverySweep"),
            *("test Deviations", "test GraphScopes", "test GraphHunt"),
        ],
        "it takes only a Python model",
    ),
}
# These need a stored result, Spark, pytest or other processes, and have tests of their own below.
OTHER_ENTRANCES = {
    *("replay", "replay()", "report", "validate", "validate()", "serve", "sweep()", "hunt Reach"),
    *("test Check", "test Scopes", "test Sample", "test Hunt"),
}

DELIVERY = {"sweep DeliverySweep", "sweep DeliverySweep --hop"}
RADIO, PUBSUB = ["simulate C2", "evaluate"], ["bundled()", "bundled_classes()"]
TIMED = ["probability", "probability()", "simulate", "simulate()", *RADIO, *PUBSUB]
MEASURING = {*DELIVERY, "compare Compare", "compare()"}
# (entrances, the features that they refuse, the reason that they give)
REFUSED = [
    (["check Check --cost", "prove", "run", "serve", *TIMED], TIMERS, "cannot fire the timers"),
    (["prove", "run", "serve"], ADDITIONS - TIMERS, "only variants that replace functions"),
    (["prove"], {"acknowledged-links"}, "the proof does not model links"),
    (["prove"], {"harmless"}, "not known to be pure"),
    (RADIO, {"acknowledged-links"}, "the radio acknowledges frames itself"),
    (PUBSUB, {*LAYERS}, "can be checked only in scenarios"),
]
REFUSED_PAIRS = {frozenset({"custody", "returned"}): "returns only PubFor"}
# (entrances, the features that they accept but that have nothing to do there, the reason)
IDLE = [
    (RADIO, PROPERTIES, "the radio simulator judges no property, and says so"),
    (PUBSUB, PROPERTIES, "it judges only what subscribers receive; each is a doubt"),
    (["sweep DeliverySweep"], {"returned"}, "each move waits until nothing is in flight"),
    ({*ENTRANCES} - MEASURING, {"measures"}, "only a measurement of delivery takes measures"),
]


def listed(table, entrance):
    return {each for entrances, features, _ in table if entrance in entrances for each in features}


# Apart from the others, since they multiply the states, or slow down every step.
DEAR = {*LAYERS, "harmless"}
GROUPS = {
    "additions": {*FEATURES} - DEAR,
    "layers": DEAR | {"replace", "link_property", "net_property"},
}


# ---- the tables are complete ---------------------------------------------------------------------


@pytest.mark.quick
def test_every_entrance_is_listed():
    questions = {
        f"{verb} {name}"
        for verb in KINDS
        for names in KINDS[verb].values()
        for name in names.split()
    }
    functions = {
        f"{name}()"
        for module in (roamcheck, pubsub)
        for name in module.__all__
        if inspect.isroutine(getattr(module, name))
    }
    known = {name.partition(" --")[0] for name in ENTRANCES} - {"simulate C2"}
    known |= OTHER_ENTRANCES | TAKES_NO_VARIANT.keys()
    assert known == questions | functions | (COMMANDS.keys() - KINDS.keys())


@pytest.mark.parametrize("base", [pytest.param(PSEUDOCODE, marks=pytest.mark.quick), REPAIR])
def test_each_feature_takes_effect_beside_all_the_others(base):
    features = {*FEATURES} - DEAR | {"acknowledged-links"}
    with effects() as seen:
        Case(base, features).enter("hunt Sample")
    assert features - seen == SILENT | {"measures"}


# ---- features and entrances ----------------------------------------------------------------------


def base_at(entrance):
    return "phoenix" if entrance == "prove" else REPAIR  # which has the shortest proof


def assert_effects(base, entrance, features):
    """Assert that the features take effect, and that no handler raises."""
    case = Case(base, features)
    with effects() as seen:
        text = case.enter(entrance)
    assert not re.search(r"violat\w+ no_exception|no_exception: violated|[a-z]Error", text), text
    assert features - seen - SILENT == features & listed(IDLE, entrance), text
    return text


def cell(entrance, group):
    """Return a row. The dearest are slow, and so are the layers at most entrances."""
    if group == "layers":
        is_slow = entrance not in ("check Check", "hunt Hunt", "sweep ScenarioSweep", "run", *RADIO)
    else:
        is_slow = entrance in ("compare()", "bundled_classes()", "check Enumeration", "prove")
    return pytest.param(entrance, group, marks=pytest.mark.slow if is_slow else ())


@pytest.mark.parametrize(("entrance", "group"), [cell(e, g) for e in ENTRANCES for g in GROUPS])
def test_an_entrance_applies_the_features_that_it_accepts(entrance, group):
    features = GROUPS[group] - listed(REFUSED, entrance)
    base = base_at(entrance)
    text = assert_effects(base, entrance, features - lacking(base))
    if "name" in features and entrance not in ("start()", "evaluate", *PUBSUB):  # these name files
        assert "christened" in text


@pytest.mark.parametrize("entrance", ["check Scopes", "hunt Hunt", *sorted(DELIVERY)])
def test_properties_see_the_messages_on_acknowledged_links_of_the_pseudocode(entrance):
    assert_effects(PSEUDOCODE, entrance, {"acknowledged-links", "link_property", "net_property"})


@pytest.mark.parametrize(
    ("entrance", "features", "reason"),
    [(entrance, sorted(features), why) for names, features, why in REFUSED for entrance in names],
    ids=lambda value: value if isinstance(value, str) else value[0],
)
def test_an_entrance_refuses_a_feature_with_its_reason(entrance, features, reason):
    serve = "serve handover.toml b1 MINE --peers peers.toml"
    for feature in features:
        case = Case(base_at(entrance), {feature})
        try:
            text = case.command(serve) if entrance == "serve" else case.enter(entrance)
        except RoamcheckError as error:
            text = str(error)
        else:
            assert "UNDECIDED" in text
        assert reason in text


def test_a_failure_is_stored_and_opened_with_every_feature():
    case = Case(REPAIR, GROUPS["additions"], fails=True)
    assert "FAILED" in case.command(f"check handover.toml MINE {FEW} --first --traces traces")
    (trace,) = Path("traces").glob("*.always.jsonl")
    assert roamcheck.replay(trace, protocol="mine.py").property == "always"
    assert "always" in case.command(f"replay {trace} --protocol mine.py")
    assert "FAILED" in case.enter("sweep ScenarioSweep")
    assert "violates always" in case.command("report out")


def test_the_logs_of_a_run_are_validated_with_every_feature():
    features = {*FEATURES} - ADDITIONS
    case = Case(REPAIR, features)
    case.command(f"{ENTRANCES['run']} --logs logs")
    for validate in (
        lambda: case.command("validate logs/0000 MINE"),
        lambda: roamcheck.validate("logs/0000", case.load()),
    ):
        with effects() as seen:
            validate()
        assert features - seen <= SILENT
    with pytest.raises(UsageError, match="cannot fire the timers"):
        Case(REPAIR, {"timers"}).command("validate logs/0000 MINE")


def test_a_hunt_for_a_condition_applies_the_features():
    features = {"handlers", "broker", "timers", "on-return"}
    reach = ["--reach", "a PUB is in flight on the link that falls"]
    options = ["--protocol", "mine.py", "--reading", "on-return=reroute", *reach]
    Case(REPAIR, features)
    with effects() as seen:
        done = commands.roamcheck("hunt", "handover.toml", *options)
    assert seen >= features, done


@pytest.mark.parametrize(
    "options",
    [
        {"scenario": "handover.toml", "max_states": MAX_STATES},
        {"scenario": "handover.toml", "engine": "hunt", "examples": 30},
        {"brokers": 2, "kinds": ["client-move"], "concurrent_moves": 1, "max_states": MAX_STATES},
        {"brokers": 2, "kinds": ["client-move"], "subscribers": 1, "moves": 8, "examples": 6},
    ],
    ids=["Check", "Sample", "Scopes", "Hunt"],
)
def test_the_fixture_applies_the_features(roamcheck, options):
    features = GROUPS["additions"]
    case = Case(REPAIR, features)
    with effects() as seen:
        verdicts = roamcheck(**options, **case.options).verdicts
    assert "no_exception" not in verdicts
    assert features - seen == SILENT | {"measures"}


@pytest.mark.slow
def test_a_failure_is_found_on_spark_with_every_feature():
    case = Case(REPAIR, GROUPS["additions"], fails=True)
    with spark_session("local[1]", fast_start=True) as spark:
        rows = roamcheck.sweep("handover.toml", spark=spark, max_states=MAX_STATES, **case.options)
        assert [(row.outcome, row.violations) for row in rows.collect()] == [("violated", 1)]


# ---- pairs of features ---------------------------------------------------------------------------


def lacking(base):
    return {r.name for r in READINGS if r.name in READING and not r.applies_to(base, False)}


def pairs(base):
    """Return each layer with each other feature, and then the other pairs, which are slow."""
    return [
        pytest.param(base, a, b, marks=() if {a, b} & LAYERS.keys() else pytest.mark.slow)
        for a, b in combinations([each for each in FEATURES if each not in lacking(base)], 2)
    ]


@pytest.mark.parametrize(("base", "a", "b"), [*pairs(PSEUDOCODE), *pairs(REPAIR)])
def test_two_features_take_effect_together(base, a, b):
    if reason := REFUSED_PAIRS.get(frozenset({a, b})):
        with pytest.raises(UsageError, match=reason):
            Case(base, {a, b}).load()
    else:
        assert_effects(base, "check()", {a, b})


def test_the_pseudocode_refuses_custody():
    with pytest.raises(UsageError, match=f"applies only to {REPAIR}"):
        Case(PSEUDOCODE, {"custody"}).load()


@pytest.mark.parametrize("layers", [set(), {"acknowledged-links"}], ids=["plain", "acknowledged"])
@pytest.mark.parametrize("trait", sorted(TRAITS))
def test_a_trait_changes_the_timestamps_after_a_merge(trait, layers):
    scenario = tomllib.loads(SCENARIO.read_text()) | {
        "network": {"leaders": ["b1", "b2"], "links": [["b2", "b3"]]},
        "subscribers": {"s1": {"at": "b2", "filters": ["f1"]}},
        "moves": [{"id": "merge", "do": "merge", "broker": "b3", "to": "b1"}],
    }

    def history(features):
        state = roamcheck.start(scenario, **Case(PSEUDOCODE, features).options)
        states = [state]
        while state.enabled:
            state = state.step(state.enabled[0])
            states.append(state)
        return [[i.timestamps for i in each.brokers.values()] for each in states]

    assert history({trait, *layers}) != history(layers)
