"""`hunt --nodes` and `sweep --nodes`, from the command line, Python and pytest."""

import inspect
import json
import re
from dataclasses import replace
from pathlib import Path
from statistics import median_low

import pytest

import roamcheck as api
from roamcheck import LinkDown, Network, Node
from roamcheck.checker.hunts.networks import graph_hunter
from roamcheck.checker.hunts.networks.counterexamples import confirmation, shrinking
from roamcheck.checker.sweeps.plans.hunts.networks import GraphWorker
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.checker.sweeps.stores.parquet import table_rows
from roamcheck.checker.sweeps.stores.storage import LocalStore
from roamcheck.model.support import formats
from roamcheck.nodes.errors import ModelError, ReplayMismatch, UsageError
from support.commands import roamcheck
from support.contract import FOLDER, MODELS
from support.probes import network_of

MODEL = str(FOLDER / "graphs.py")
FAULTY = ("--nodes", "4-8", "--set", "forgets=True")
SWEEP = ("sweep", MODEL, *FAULTY, "--master=none", "--strategy=swarm")
TIMED_MODEL = str(Path(__file__).with_name("rumours.py"))
TIMED_SWEEP = (
    *("sweep", TIMED_MODEL, "--nodes=2-3", "--seeds=6", "--set=listens=True,False"),
    *("--master=none", "--strategy=swarm"),
)
SEEDS = 30
UNREPEATABLE = {"seconds": None, "attempt": None}
CALLS = []


class Gossip(Node):
    """One end's heartbeats can keep the link busy, so that the other's never fire."""

    def __init__(self, near):
        self.near = near
        self.has_heard = False

    def timers(self):
        return self.near

    def timeout(self, other):
        self.send(other, "beat")

    def receive(self, sender, message):
        self.has_heard = True


class Counter(Node):
    def __init__(self, near):
        self.near = near
        self.heard = 0

    def start(self):
        self.broadcast(self.near, "hello")

    def receive(self, sender, message):
        self.heard += 1


class Impure(Counter):
    def receive(self, sender, message):
        CALLS.append(message)


class Writer(Counter):
    def receive(self, sender, message):
        with open("written", "w"):
            pass


class Fragile(Counter):
    def receive(self, sender, message):
        self.heard += 1
        assert self.heard < 3


class Restless(Counter):
    def receive(self, sender, message):
        self.heard += 1
        self.send(sender, message)


class Patient(Restless):
    """Rests only after more steps than a run of a search has."""

    def receive(self, sender, message):
        if self.heard < 150:
            super().receive(sender, message)


class Resender(Counter):
    """Never rests if a link starves."""

    def timers(self):
        return () if self.heard else ("again",)

    def timeout(self, timer):
        self.start()


class Idler(Counter):
    def timers(self):
        return ("idle",)

    def timeout(self, timer):
        pass


def is_any(net):
    return any(node.heard >= 0 for node in net.nodes.values())


def below_five(node: Restless):
    return node.heard < 5


def all_heard(net):
    return all(node.has_heard for node in net.nodes.values())


def few_heard(node: Counter):
    return f"{node.name} has heard too much" if node.heard > 2 else True


def one_heard(net):
    return any(node.heard for node in net.nodes.values())


def never_true(net):
    return len(net.nodes) == 0


def all_counted(net):
    return all(node.heard <= len(node.near) for node in net.nodes.values())


@pytest.fixture(autouse=True)
def short_hunts(request, monkeypatch):
    if "finished" not in request.fixturenames:  # Spark's workers would not see it
        monkeypatch.setattr(shrinking, "HUNT_BUDGET", 300)


def hunt(target, **options):
    return api.hunt(target, **{"nodes": "2-8", "strategy": "swarm", "examples": 30} | options)


def by_job(rows):
    """A trace records the hash seed, which Spark fixes and pytest does not."""
    texts = {row["job"]: json.dumps(row | UNREPEATABLE, sort_keys=True) for row in rows}
    return {job: re.sub(r"hash_seed\W+\w+", "", text) for job, text in texts.items()}


def test_a_failure_is_shrunk_and_its_commands_work(tmp_path):
    out = tmp_path / "result.json"
    process = roamcheck("hunt", MODEL, *FAULTY, "--first", "--traces", tmp_path, "--json", out)
    [finding] = json.loads(out.read_text())["findings"]
    assert (process.returncode, finding["nodes"], finding["moves"]) == (1, 4, 1)
    assert f"shrunk to 4 nodes and {finding['length']} steps" in process.stdout
    assert roamcheck("replay", finding["trace"], "--model", MODEL).returncode == 0
    assert "at_most=1" in finding["check"]
    assert roamcheck(*finding["check"][1:], "--traces", tmp_path).returncode == 1


def test_a_correct_model_passes():
    result = hunt(MODEL, world="ideal", losses=1, properties="in_step")
    assert (result.exit_code, [*result], result.stats.examples) == (0, ["in_step"], 30)
    assert (result.system.world, result.system.network.losses) == ("ideal", 1)


def test_a_seed_repeats_its_finding():
    first = hunt(MODEL, params={"forgets": True}, first=True, examples=500).findings[0]
    [again] = hunt(MODEL, params={"forgets": True}, seed=first.seed, examples=1).findings
    assert (again.graph, str(again.trace)) == (first.graph, str(first.trace))


def test_a_large_least_size_does_not_stop_the_shrinking():
    [finding] = hunt(network_of(Counter, always=[few_heard]), nodes=20, first=True).findings
    assert (finding.found_size, len(finding.graph)) == (20, 4)


def test_messages_that_name_other_nodes_are_of_one_kind():
    result = hunt(network_of(Counter, always=[few_heard]), nodes="6-9")
    assert result.cut_short_runs > result.shrunk_runs == graph_hunter.SHRUNK_PER_KIND


def test_an_exception_is_a_finding():
    result = hunt(network_of(Fragile), first=True)
    assert isinstance(result.failure.error, AssertionError)
    assert len(result.findings[0].graph) == 4


def test_the_smallest_graphs_show_a_starved_timer():
    model = network_of(Gossip, eventually_always=[all_heard])
    result = hunt(model, examples=300, first=True)
    assert (result.exit_code, len(result.findings[0].graph)) == (1, 2)
    assert result.findings[0].trace.loop_start is not None


def test_the_result_says_what_was_not_checked():
    result = hunt(network_of(Counter, always=[all_counted]), nodes=32, examples=3, steps=10)
    assert (result.thinned, result.unfinished_runs) == (("all_counted",), 3)
    assert "all_counted is not checked after every step" in " ".join(result.footer())


def test_a_run_that_never_rests_is_warned_of_with_its_seed_and_trace():
    model = network_of(Restless, when_quiescent=[is_any])
    result = hunt(model, nodes="4-6", examples=4, steps=300)
    warning, unjudged = result.warnings
    assert unjudged.label == "never-judged:is_any"
    seed = re.search(r"may never stop: \d runs .* is_any .* seed (\d+) \(4 nodes", warning)[1]
    assert result.warning_traces["unfinished_run"].length == confirmation.KEPT_FINAL_STEPS
    assert hunt(model, nodes="4-6", seed=int(seed), examples=1, steps=300).unfinished_runs == 1


@pytest.mark.parametrize("kind", [Restless, Patient, Resender, Idler])
def test_a_searched_seed_is_judged_by_its_fast_run(kind, monkeypatch):
    monkeypatch.setattr("roamcheck.checker.hunts.networks.graph_hunter.SEARCHED_SHARE", 1)
    result = hunt(network_of(kind, when_quiescent=[is_any]), nodes=2, examples=1, steps=400)
    assert result.searched_runs == 1
    assert ("may never stop" in " ".join(result.warnings)) == (kind is Restless)


def test_the_trace_of_an_unfinished_run_is_saved_and_replays(tmp_path):
    model = tmp_path / "restless.py"
    model.write_text(
        "from roamcheck import Network, Node\n"
        + "".join(map(inspect.getsource, (Counter, Restless, is_any)))
        + "def restless(graph):\n"
        "    nodes = {name: Restless(near) for name, near in graph.items()}\n"
        "    return Network(nodes, graph, when_quiescent=[is_any])\n"
    )
    limits = "--nodes=5", "--seeds=1", "--steps=300"
    process = roamcheck("hunt", model, *limits, "--traces", tmp_path)
    assert "to replay the trace of the warning" in process.stdout
    [trace] = tmp_path.glob("*.unfinished_run.jsonl")
    assert roamcheck("replay", trace, "--model", model).returncode == 0


@pytest.mark.parametrize(
    "keywords",
    [{"always": [is_any]}, {"when_quiescent": [is_any], "constraint": below_five}],
    ids=["no property needs an end", "a stated bound"],
)
def test_a_protocol_may_run_for_ever(keywords):
    result = hunt(network_of(Restless, **keywords), nodes=5, examples=1, steps=300)
    assert ["never judged" in text for text in result.warnings] == [True] * result.unjudged_runs
    assert ("ended at the constraint" in " ".join(result.footer())) == ("constraint" in keywords)


@pytest.mark.filterwarnings("ignore::roamcheck.RoamcheckWarning")
def test_an_unchecked_end_fails_a_test(roamcheck):
    model = network_of(Restless, when_quiescent=[is_any])
    limits = {"nodes": 9, "examples": 1, "steps": 300}
    with pytest.warns(api.RoamcheckWarning, match="may never stop"):
        roamcheck(model, **limits, strict=False).holds()
    failure = pytest.raises(pytest.fail.Exception, match="unfinished-run")
    with pytest.warns(api.RoamcheckWarning), failure:
        roamcheck(model, **limits).holds()
    roamcheck(network_of(Counter, when_quiescent=[is_any]), **limits).holds()


def test_an_impure_handler_is_refused():
    with pytest.raises(ModelError, match="CALLS"):
        hunt(network_of(Impure), nodes=12)


def test_a_handler_changes_no_file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(ModelError, match="calls open"):
        hunt(network_of(Writer), nodes=12)
    assert not [*tmp_path.iterdir()]


def test_a_run_that_does_not_replay_is_no_violation(monkeypatch):
    def disagree(*_):
        raise ReplayMismatch("another state")

    monkeypatch.setattr(confirmation, "executions", disagree)
    result = hunt(network_of(Counter, always=[few_heard]), nodes=9, examples=3)
    assert (result.exit_code, result["few_heard"].status) == (4, "unknown")


def test_a_function_that_ignores_its_graph_gets_a_warning():
    def fixed(graph):
        return network_of(Counter)({"n00": ["n01"], "n01": ["n00"]})

    assert "--graph" in hunt(fixed, examples=3).warnings[0]


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ((MODELS["network"], "--nodes=3"), "a parameter `graph`"),
        ((MODELS["scenario"], "--nodes=3"), "needs a Python model"),
        ((MODEL, "--nodes=0"), "within 1-1000"),
        ((MODEL, "--nodes=5-2"), "5-2 is reversed; write 2-5"),
        ((MODEL, "--nodes=many"), "a number or a range"),
        ((MODEL, "--nodes=3", "--set=graph=1"), "cannot be set too"),
        ((MODEL, "--nodes=3", "--set=colour=1"), "no parameter 'colour'"),
        ((MODEL, "--nodes=3", "--property=in_stop"), "unknown property"),
    ],
)
@pytest.mark.parametrize("command", ["hunt", "sweep --master=none --out=out"])
def test_bad_input_gets_one_line(command, arguments, words, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    process = roamcheck(*command.split(), *arguments)
    assert process.returncode == 2
    assert words in " ".join(process.stderr.split())
    assert not (tmp_path / "out").exists()


def test_python_needs_the_function_to_draw_graphs():
    network = network_of(Counter, may=[LinkDown])({"n00": ["n01"], "n01": ["n00"]})
    for target in (network, api.load(replace(network)), None):
        with pytest.raises(UsageError, match=r"(nodes=?|a hunt) needs|not a loaded model"):
            hunt(target)


def test_the_fixture_hunts(roamcheck):
    roamcheck(MODEL, nodes="2-6", examples=10).holds()
    faulty = roamcheck(MODEL, nodes="4-6", params={"forgets": True}, first=True)
    faulty.violated("in_step")
    with pytest.raises(pytest.fail.Exception, match=r"found +seed \d+"):
        faulty.holds()


@pytest.mark.filterwarnings("ignore::roamcheck.RoamcheckWarning")
def test_the_fixture_passes_only_a_goal_that_was_reached(roamcheck):
    answer = roamcheck(network_of(Counter, sometimes=[one_heard, never_true]), nodes=7, examples=3)
    answer.holds("one_heard")
    with pytest.raises(pytest.fail.Exception, match="not reached"):
        answer.holds("never_true")


@pytest.fixture(scope="module")
def finished(tmp_path_factory):
    out = tmp_path_factory.mktemp("hunt")
    assert roamcheck(*SWEEP, f"--seeds={SEEDS}", "--out", out).returncode == 1
    return out


def test_a_sweep_has_traces_and_a_report(finished, tmp_path):
    assert json.loads((finished / "sweep.json").read_text())["format"] == formats.SWEEP
    trace = min((finished / "findings").iterdir())
    assert api.replay(trace, MODEL).property == "in_step"
    page = tmp_path / "report.html"
    process = roamcheck("report", finished, "--traces", tmp_path, "--html", page, "--model", MODEL)
    assert "an example with 4 nodes, 1 move" in " ".join(process.stdout.split())
    assert "broker" not in process.stdout
    assert 'class="trace"' in page.read_text()


@pytest.mark.slow
def test_an_interrupted_sweep_resumes_to_the_same_rows(finished, tmp_path, monkeypatch):
    seed_columns = GraphWorker.seed_columns

    def interrupted(worker, number, seed):
        if seed == SEEDS // 2:
            raise KeyboardInterrupt
        return seed_columns(worker, number, seed)

    command = (*SWEEP, f"--seeds={SEEDS}", "--out", tmp_path)
    with monkeypatch.context() as patch:
        patch.setattr(GraphWorker, "seed_columns", interrupted)
        assert roamcheck(*command).returncode == 130
    other = ["2-9" if word == "4-8" else word for word in command]  # of --nodes
    assert roamcheck(*other, "--resume").returncode == 2
    assert roamcheck(*command, "--resume").returncode == 1
    assert by_job(LocalStore(tmp_path).rows()) == by_job(LocalStore(finished).rows())


@pytest.mark.slow
class TestOnSpark:
    def test_rows_equal_those_without_spark(self, finished, tmp_path):
        options = {"nodes": "4-8", "seeds": SEEDS, "strategy": "swarm"}
        roamcheck(*TIMED_SWEEP, "--out", tmp_path / "timed")
        with sweep_session("local[2]") as spark:
            table = api.sweep(MODEL, params={"forgets": [True]}, spark=spark, **options).toArrow()
            options |= {"nodes": "2-3", "seeds": 6, "params": {"listens": [True, False]}}
            timed = api.sweep(TIMED_MODEL, spark=spark, **options).toArrow()
        assert by_job(table_rows(table)) == by_job(LocalStore(finished).rows())
        assert by_job(table_rows(timed)) == by_job(LocalStore(tmp_path / "timed").rows())
        assert timed["convergence"].drop_null()

    def test_rows_of_nodes_that_read_clocks_do_too(self, tmp_path):
        model = f"{Path(__file__).with_name('test_node_clocks.py')}:gates"
        roamcheck("sweep", model, "--nodes=2-3", "--seeds=8", "--master=none", "--out", tmp_path)
        with sweep_session("local[2]") as spark:
            table = api.sweep(model, nodes="2-3", seeds=8, spark=spark).toArrow()
        assert by_job(table_rows(table)) == by_job(LocalStore(tmp_path).rows())


def test_a_timed_sweep_reports_convergence_and_suspicions(tmp_path):
    out = tmp_path / "out"
    swept = roamcheck(*TIMED_SWEEP, "--out", out, "--json", tmp_path / "sweep.json")
    assert swept.returncode == 3
    files = "--json", tmp_path / "report.json", "--html", tmp_path / "report.html"
    text = " ".join(roamcheck("report", out, *files).stdout.split())
    rows = [row for row in LocalStore(out).rows() if row["convergence"] is not None]
    worst = max(rows, key=lambda row: (row["convergence"], -row["seed"]))
    slowest = {"seconds": worst["convergence"], "seed": worst["seed"], "nodes": worst["nodes"]}
    for name in ("sweep.json", "report.json"):
        hunts = json.loads((tmp_path / name).read_text())["hunts"]
        assert [each["slowest_convergence"] for each in hunts] == [slowest, None]
    times = [[row["convergence"] for row in rows if row["nodes"] == size] for size in (2, 3)]
    points = [(each["median"], each["slowest"]) for each in hunts[0]["convergence"]]
    assert points == [(median_low(each), max(each)) for each in times]
    assert f"(seed {worst['seed']}, {worst['nodes']} nodes)" in text
    assert "0 of 6 6 of 6 informed violated (suspected) 0 6" in text
    assert "converges_within=SECONDS" in text
    assert (tmp_path / "report.html").read_text().count("convergence against nodes") == 1


def test_shrinking_keeps_a_node_that_a_property_names():
    def named(graph={f"n{k:02}": [] for k in range(4)}):  # noqa: B006
        nodes = {name: Counter(near) for name, near in graph.items()}
        return Network(nodes, graph, always=[lambda n03: n03.heard < 1])

    [finding] = api.hunt(named, nodes="7-8", examples=3, first=True).findings
    assert len(finding.graph) == 4
