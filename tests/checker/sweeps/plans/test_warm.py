"""A process that keeps a configuration's tables between seeds gives the rows of a new process."""

from contextlib import closing
from dataclasses import replace

import pytest

from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.executions import shrinking
from roamcheck.checker.sweeps.plans import networks, warm
from roamcheck.checker.sweeps.plans.networks import plan_network
from roamcheck.checker.sweeps.plans.rows import JobLimits
from roamcheck.checker.sweeps.plans.scenarios.jobs import Axes, plan_scenarios
from roamcheck.checker.sweeps.plans.scenarios.sources import load_sources
from roamcheck.checker.sweeps.plans.scenarios.worker import worker_caches
from roamcheck.checker.sweeps.runners.isolation import JobProcess

SEEDS = range(6)
LIMITS = JobLimits(max_states=5, strategy="random", examples=1, max_steps=12)
# Only the runs in which b gets "y" first see a choice, a cache that fills, or an exception.
MODEL = """
from roamcheck import Network, Node

SEEN = {}

class Sender(Node):
    def __init__(self, text):
        self.text = text
    def start(self):
        self.send("b", self.text)
    def receive(self, sender, message):
        pass

class Receiver(Node):
    def __init__(self, trouble):
        self.trouble = trouble
        self.got = []
    def receive(self, sender, message):
        if message == "y" and not self.got:
            assert self.trouble != "exception"
            message = self.choose(["u", "v", "w"]) if self.trouble == "choice" else message
        self.got.append(message)

def fine(b):
    if b.trouble == "warning" and b.got == ["y"]:
        SEEN["y"] = True
    return b.got != ["w", "x"]

def network(trouble="choice"):
    nodes = {"a": Sender("x"), "b": Receiver(trouble), "c": Sender("y")}
    return Network(nodes, links=[("a", "b"), ("c", "b")], always=[fine])
"""
VARIANT = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg6_bmig

def on_bmig(*arguments):
    return alg6_bmig.on_bmig(*arguments)

protocol = variant("mft-pubsub", replace={alg6_bmig.on_bmig: on_bmig})
"""


@pytest.fixture(autouse=True)
def _shrink_briefly(monkeypatch):
    monkeypatch.setattr(shrinking, "STEP_BUDGET", 200)
    monkeypatch.setattr(shrinking, "RANDOM_EDIT_BUDGET", 50)


def network_plan(folder, *troubles):
    (folder / "model.py").write_text(MODEL)
    return plan_network([str(folder / "model.py")], [{"trouble": t} for t in troubles], LIMITS)


def scenario_plan(protocol):
    limits = replace(LIMITS, max_steps=25)
    return plan_scenarios(load_sources(["peers-e"]), Axes(protocols=(protocol,)), limits, {})


def cold_rows(plan, job):
    """Return the row of each seed as `search` gives it, with nothing kept."""
    checker = replace(plan.execute)
    vars(checker)["warm_search"] = lambda _: None
    return [checker(replace(job, seed=seed)) for seed in SEEDS]


def compare_orders(plan):
    """Return the rows of the first configuration, and the checker that has run them last."""
    job, *_ = plan.jobs
    expected = cold_rows(plan, job)
    for order in (SEEDS, [*reversed(SEEDS), *SEEDS]):
        checker = replace(plan.execute)
        assert [checker(replace(job, seed=s)) for s in order] == [expected[s] for s in order]
    return expected, checker


@pytest.mark.parametrize("protocol", ["mft-pubsub-r", "mft-pubsub", "variant.py"])
def test_rows_of_a_scenario_do_not_depend_on_earlier_seeds(protocol, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "variant.py").write_text(VARIANT)
    rows, checker = compare_orders(scenario_plan(protocol))
    assert len({tuple(row["lines"]) for row in rows}) > 1
    assert checker.kept.search is not None


def test_repeated_seed_runs_no_algorithm(monkeypatch):
    plan = scenario_plan("mft-pubsub-r")
    job = replace(*plan.jobs, seed=0)
    row = plan.execute(job)
    monkeypatch.setattr(worker_caches().lines, "measure", None)
    assert plan.execute(job) == row


def test_seed_starts_on_the_first_model_after_another_has_rebuilt_it(tmp_path, monkeypatch):
    plan = network_plan(tmp_path, "choice")
    rows, checker = compare_orders(plan)
    assert len(checker.kept.search.graphs) > 1
    monkeypatch.setattr(NetworkBuilder, "build", None)
    assert [checker(replace(*plan.jobs, seed=seed)) for seed in SEEDS] == rows


def test_warning_of_one_seed_stays_out_of_other_rows(tmp_path):
    rows, _ = compare_orders(network_plan(tmp_path, "warning"))
    assert {bool(row["warnings"]) for row in rows} == {False, True}


def test_stored_exception_gives_each_seed_its_own_trace(tmp_path):
    rows, checker = compare_orders(network_plan(tmp_path, "exception"))
    assert any(row["traces"] for row in rows)
    assert checker.kept.search is not None


def test_live_objects_of_a_large_model_are_not_kept(tmp_path, monkeypatch):
    monkeypatch.setattr(networks, "GRACE_STATES", 6)
    _, checker = compare_orders(network_plan(tmp_path, "choice"))
    assert checker.kept.search.memory.executors is None


def test_tables_are_dropped_when_they_are_full_and_for_another_configuration(tmp_path, monkeypatch):
    plan = network_plan(tmp_path, "choice", "none")
    first, second = plan.jobs

    def tables_after(job, seed):
        plan.execute(replace(job, seed=seed))
        return plan.execute.kept.search

    kept = tables_after(first, 0)
    assert tables_after(first, 1) is kept
    assert (kept := tables_after(second, 0)).builder.system.params == {"trouble": "none"}
    monkeypatch.setattr(warm, "MAX_NEW_OBJECTS", -1)
    plan.execute.kept.limit.reset()
    assert tables_after(second, 1) is not kept


def test_job_process_alternates_between_configurations(tmp_path):
    plan = network_plan(tmp_path, "choice", "warning")
    jobs = [*plan.jobs]
    expected = [cold_rows(plan, job) for job in jobs]
    with closing(JobProcess(plan.execute)) as process:
        for job in (*jobs, jobs[0]):
            for row in process.run_all(replace(job, seed=seed) for seed in SEEDS):
                assert row.items() >= expected[job.number][row["seed"]].items()
