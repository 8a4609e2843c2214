"""The sizes and kinds of move as axes of a sweep. Each cell must equal its own sweep."""

import json
import signal
import subprocess
import sys
import time
import tomllib
from collections import Counter
from fractions import Fraction
from math import comb
from pathlib import Path
from random import Random
from statistics import median

import pytest

from roamcheck import UsageError
from roamcheck.app.cli.options.flags import ask
from roamcheck.app.sweeping import plan_of
from roamcheck.checker.questions.asking import question_from
from roamcheck.checker.questions.entries import Entry
from roamcheck.checker.questions.question import PYTHON
from roamcheck.checker.sweeps.plans.hunts.bases import (
    IGNORED_READINGS,
    base_number,
    original_number,
)
from roamcheck.checker.sweeps.report.summaries import delivery
from roamcheck.checker.sweeps.stores.storage import LocalStore
from roamcheck.spec.readings import Readings
from support.commands import roamcheck

FLOOD = """
from roamcheck import pubsub

class Broker(pubsub.Broker):
    def on_publish(self, event):
        self.on_message(None, event)

    def on_message(self, sender, event):
        for other in self.neighbours + self.clients:
            if other != sender:
                self.send(other, event)

class Subscriber(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)

protocol = pubsub.model(Broker, Subscriber, kinds="client-move+migrate+link-down", topics="a")
"""
LINKED = """
from roamcheck import variant
from roamcheck.spec.state import Broker

def never_alone(b: Broker):
    return len(b.neighbours) > 0

protocol = variant("mft-pubsub", always=[never_alone])
"""
MEASURE = "flood.py --protocol=mft-pubsub --subscribers=2 --events=5 --loss=0,0.2 --seeds=2"
HUNT = "--protocol=linked.py --property=never_alone --brokers=2 --moves=4 --seeds=3"
REPAIR = "mft-pubsub-r"


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("flood.py").write_text(FLOOD)
    Path("linked.py").write_text(LINKED)


def sweep(options, out="d"):
    return roamcheck("sweep", "--master=none", f"--out={out}", *options.split())


def rows_of(out):
    """Return the rows by job, without the columns that place them in their sweep."""
    rows = [*LocalStore(Path(out)).rows()]
    by_job = {row["job"]: row | dict.fromkeys(["seconds", "number", "label"]) for row in rows}
    assert len(by_job) == len(rows) > 0
    return by_job


def plan(*targets, **options):
    return plan_of(question_from(Entry("sweep", PYTHON), targets, options))


def entries(*targets, **options):
    return plan(*targets, **options).asked["configurations"]


def workloads(*targets, **options):
    return [entry["workload"] for entry in entries(*targets, **options)]


@pytest.mark.slow
def test_the_cells_of_a_measurement_equal_their_own_sweeps():
    done = sweep(f"{MEASURE} --brokers=2 --brokers=5 --moves=0,4 --json=-")
    cells = json.loads(done.stdout)["cells"]
    grid = rows_of("d")
    assert (len(cells), len(grid)) == (16, 32)
    alone = json.loads(sweep(f"{MEASURE} --brokers=5 --moves=4 --json=-", "own").stdout)["cells"]
    assert rows_of("own").items() <= grid.items()
    assert [cell for cell in cells if cell["workload"] == alone[0]["workload"]] == alone
    fault_free = [cell for cell in cells if cell["workload"]["moves"] == "0" and not cell["loss"]]
    flooded = [cell for cell in fault_free if cell["is_model"]]
    assert len(flooded) == 2
    for cell in flooded:  # each of five events crosses each link once, and nothing else is sent
        links = int(cell["workload"]["brokers"]) - 1 + 2
        assert cell["messages"]["median"] == 5 * links


def test_a_cell_of_a_protocol_has_the_rows_of_its_own_measurement():
    options = "--events=3 --loss=0.2 --seeds=2"
    sweep(f"{options} --brokers=2,4 --moves=0,3")
    sweep(f"{options} --brokers=4 --moves=3", "own")
    assert rows_of("own").items() < rows_of("d").items()


def test_a_model_is_loaded_for_the_sizes_of_each_cell():
    worker = plan("flood.py", brokers=[2, "5-6"], loss=0).execute
    sizes = [worker.model_hunter(model).hunt.nodes for model in worker.models]
    assert sizes == [range(2, 3), range(5, 7)]


def test_the_cells_of_a_hunt_equal_their_own_sweeps_and_count_their_moves():
    assert sweep(f"{HUNT} --kinds=link-down --kinds=client-move").returncode == 1
    assert sweep(f"{HUNT} --kinds=link-down", "cut").returncode == 1
    assert sweep(f"{HUNT} --kinds=client-move", "roam").returncode == 0
    grid = rows_of("d")
    own = rows_of("cut") | rows_of("roam")
    # A worker notes in `gate_facts` which of a variant's functions its earlier seeds have run.
    assert {job: row | {"gate_facts": None} for job, row in grid.items()} == {
        job: row | {"gate_facts": None} for job, row in own.items()
    }
    for row in grid.values():
        counts = dict(row["move_counts"])
        assert sum(counts.values()) == row["moves"]
        assert row["violations"] == len(row["traces"])
        if row["seed"] is not None:  # of two brokers, each is alone only if their link is down
            assert (row["outcome"] == "violated") == (counts["link-down"] == 1)
            assert row["shrunk_moves"] is None


def test_a_shrunk_row_lists_the_moves_of_its_scenario():
    """The printed protocol has a routing loop after a merge."""
    sweep("--brokers=3 --moves=7 --kinds=link-down,merge --seeds=1")
    shrunk = [row for row in rows_of("d").values() if row["seed"] is None]
    assert shrunk
    for row in shrunk:
        moves = [move["do"] for move in tomllib.loads(row["scenario_text"])["moves"]]
        assert row["shrunk_moves"] == moves
        assert "merge" in moves


def test_a_gain_is_over_the_first_protocol_under_the_same_workload():
    grid = f"--protocol=mft-pubsub --protocol={REPAIR} --brokers=1,6 --subscribers=1 --moves=0"
    done = sweep(f"{grid} --events=10 --loss=0.3 --seeds=6 --workers=1 --json=-")
    cells = json.loads(done.stdout)["cells"]
    bases, others = cells[:2], cells[2:]
    assert bases[0]["delivered"] != bases[1]["delivered"]  # or the wrong base would do as well
    for base, other in zip(bases, others, strict=True):
        assert (base["gain"], base["workload"]) == (None, other["workload"])
        more = other["delivered"] - base["delivered"]
        assert other["gain"]["difference"] == more / base["wanted"]


def test_a_variant_is_paired_with_the_base_of_its_own_workload():
    protocols = ["mft-pubsub", "linked.py"]
    grid = plan(protocol=protocols, brokers=[2, 3], kinds=[["migrate"], ["link-down", "merge"]])
    listed = grid.asked["configurations"]
    assert [base_number(listed, n) for n in range(4, 8)] == [0, 1, 2, 3]
    assert [*grid.execute.paired_seeds] == [4, 5, 6, 7]
    assert grid.asked["brokers"] == ["2", "3"]
    assert grid.asked["kinds"] == ["migrate", "link-down,merge"]
    own = entries(protocol=protocols, brokers=3, kinds=["link-down", "merge"])
    assert [entry["key"] for entry in own] == [listed[3]["key"], listed[7]["key"]]
    assert [entry["label"] for entry in own] == [listed[3]["curve"], listed[7]["curve"]]


@pytest.mark.parametrize("kind", [{}, {"loss": 0}], ids=["hunt", "delivery"])
@pytest.mark.parametrize(
    ("name", "value", "texts"),
    [
        ("brokers", [4, 8], ["4", "8"]),
        ("brokers", "2-3, 6", ["2-3", "6"]),
        ("brokers", [(2, 3), range(4, 6), "7"], ["2-3", "4-5", "7"]),
        ("brokers", [4, "4", "4-4"], ["4"]),
        ("brokers", (4, 8), ["4-8"]),
        ("brokers", range(4, 9), ["4-8"]),
        ("subscribers", [1, 2], ["1", "2"]),
        ("moves", [1, 2], ["1", "2"]),
        ("kinds", "migrate,link-down", ["migrate,link-down"]),
        ("kinds", ["migrate", "link-down"], ["migrate,link-down"]),
        ("kinds", [["migrate"], ("link-down", "merge")], ["migrate", "link-down,merge"]),
        ("kinds", ["migrate", {"merge", "link-down"}], ["migrate", "link-down,merge"]),
        ("kinds", [["link-down", "merge"], ["merge", "link-down"]], ["link-down,merge"]),
    ],
)
def test_what_a_value_means_in_python(kind, name, value, texts):
    assert [each[name] for each in workloads(**{"brokers": 3, name: value}, **kind)] == texts


@pytest.mark.parametrize("kind", [{}, {"loss": 0}], ids=["hunt", "delivery"])
@pytest.mark.parametrize(
    "options",
    [
        *({"brokers": each} for each in ([], [4, 0], [4, None], [[2, 3]], "4,", [range(0)])),
        *({"brokers": each} for each in ((4, 8, 16), range(4, 17, 4), [4, 999], [4, 2.5])),
        *({"kinds": each} for each in ([["migrate"], ["fly"]], [["migrate"], None], [["x"], 3])),
    ],
    ids=str,
)
def test_a_bad_list_is_refused(kind, options):
    with pytest.raises(UsageError):
        plan(**{"brokers": 3} | options, **kind)


def test_a_models_workload_refuses_an_unknown_kind_beside_a_known_one():
    with pytest.raises(UsageError, match="fly"):
        plan("flood.py", brokers=2, loss=0, kinds=["migrate", "fly"])


def test_a_models_workload_claims_no_merges():
    kinds = [["link-down", "merge"], ["link-down"], ["migrate"]]
    listed = workloads("flood.py", brokers=2, loss=0, kinds=kinds)
    assert [each["kinds"] for each in listed] == ["link-down", "migrate"]


def test_without_moves_all_kinds_are_one_cell():
    grid = plan(brokers=2, loss=0, moves=[0, 2], events=[1, 5], kinds=[["migrate"], ["link-down"]])
    assert len({job.key for job in grid.jobs}) == len(grid.jobs) == 2 + 4
    assert grid.asked["sizes"][2:] == ["0 or 2 moves", "1 or 5 events"]


@pytest.mark.parametrize(
    "options",
    [
        "--brokers=2,3 --concurrent-moves=1",
        "--brokers=2,2 --pending=1",
        "--generate=1 --moves=1,2",
        "flood.py --nodes=2 --moves=1,2",
    ],
)
def test_other_kinds_of_sweep_refuse_a_list_in_one_line(options):
    done = sweep(options)
    assert done.returncode == 2
    assert "takes one value" in done.stderr
    assert len(done.stderr.splitlines()) == 1


def test_other_kinds_of_sweep_refuse_a_list_in_python():
    with pytest.raises(UsageError, match="takes one value"):
        plan(brokers=2, pending=1, kinds=[["migrate"], ["merge"]])


@pytest.mark.parametrize("kind", [{"concurrent_moves": 1}, {"generate": 1}], ids=str)
@pytest.mark.parametrize("repeated", [{"brokers": ("9", "2-3")}, {"kinds": ("merge", "migrate")}])
def test_other_kinds_of_sweep_refuse_a_repeated_flag(kind, repeated):
    with pytest.raises(UsageError, match="takes one value"):
        ask("sweep", [], {"out": "d", "brokers": ("2",)} | repeated | kind)


@pytest.mark.parametrize("kind", ["--kinds=client-move", "--loss=0.1 --events=2"])
def test_a_grid_is_resumed_only_with_the_same_cells(kind):
    options = f"--protocol={REPAIR} --moves=2 {kind}"
    sweep(f"{options} --brokers=2,3 --seeds=1")
    for brokers in "2", "2,4", "3,2", "2-3":
        assert sweep(f"{options} --brokers={brokers} --seeds=1 --resume").returncode == 2
    sweep(f"{options} --brokers=2 --brokers=3 --seeds=2 --resume")
    sweep(f"{options} --brokers=2,3 --seeds=2", "whole")
    assert len(rows_of("d")) == 4
    assert rows_of("d") == rows_of("whole")


@pytest.mark.parametrize("kind", [{}, {"loss": 0}], ids=["hunt", "delivery"])
@pytest.mark.parametrize(
    ("options", "originals"),
    [
        ({"protocol": ["mft-pubsub", REPAIR]}, [0, 1, 2, 2]),
        ({"protocol": REPAIR, "brokers": [2, 3]}, [0, 1, 0, 1]),
        ({"protocol": REPAIR, "world": "both"}, [0, 1, 0, 1]),
        ({"protocol": "mine.py"}, [0, 1]),
    ],
)
def test_which_configurations_repeat_another(kind, options, originals):
    Path("mine.py").write_text(LINKED.replace("mft-pubsub", REPAIR))
    listed = entries(**{"brokers": 2} | options, readings="all", **kind)
    assert [original_number(listed, n) for n in range(len(listed))] == originals


@pytest.mark.parametrize(
    ("reading", "original"), [({"hop-test": "message,listed"}, 0), ({"custody": "off,on"}, 1)]
)
def test_a_single_reading_may_affect_the_repair(reading, original):
    listed = entries(protocol=REPAIR, brokers=2, loss=0, reading=reading)
    assert original_number(listed, 1) == original


def test_a_repeated_cell_keeps_its_rows_and_names_its_original():
    options = "--readings=all --brokers=4 --moves=4 --events=4 --loss=0.2 --seeds=2 --json=-"
    first, second = json.loads(sweep(f"--protocol={REPAIR} {options}").stdout)["cells"]
    assert (first["same_as"], second["same_as"]) == (None, first["label"])
    assert (second["runs"], second["sent"]) == (2, first["sent"])


@pytest.mark.parametrize("protocol", [*IGNORED_READINGS, "mft-pubsub"])
def test_no_run_consults_a_reading_that_its_protocol_is_said_to_ignore(protocol, monkeypatch):
    worker = plan(protocol=protocol, brokers="3-5", moves=20).execute
    judge = worker.hunter(0)
    consulted = set()

    def spy(self, name):
        consulted.add(name.replace("_", "-"))
        return object.__getattribute__(self, name)

    with monkeypatch.context() as patch, judge.guarded():
        patch.setattr(Readings, "__getattribute__", spy)
        for seed in range(12):
            judge.run(seed)
    if protocol == "mft-pubsub":  # shows that the spy sees the handlers
        assert consulted >= {"queue", "hop-test", "guard-hop", "old-set", "return-to", "mig-stop"}
    else:
        assert not consulted.intersection(IGNORED_READINGS[protocol].split())


@pytest.mark.parametrize("runs", [*range(1, 60), 200, 1001])
def test_the_interval_of_a_median_is_the_sign_tests(runs):
    values = sorted(Random(runs).choices(range(3 * runs), k=runs))
    low = high = None
    tail = 0
    for below in range(runs // 2):
        tail += comb(runs, below)
        if Fraction(tail, 2**runs) <= Fraction(1, 40):
            low, high = values[below], values[-1 - below]
    assert (low is None) == (runs < 6)
    assert delivery.median(Counter(values)) == {"median": median(values), "low": low, "high": high}


def test_the_three_medians_are_those_of_the_rows():
    done = sweep("--brokers=5 --moves=4 --events=5 --loss=0 --seeds=10 --json=-")
    (cell,) = json.loads(done.stdout)["cells"]
    rows = rows_of("d").values()
    for key, counts in {
        "messages": sorted(row["sent"] for row in rows),
        "event_messages": sorted(row["sent_events"] for row in rows),
        "control_messages": sorted(row["sent"] - row["sent_events"] for row in rows),
    }.items():
        assert 0 <= counts[0] < counts[-1]
        assert cell[key] == {"median": median(counts), "low": counts[1], "high": counts[8]}


@pytest.mark.slow
class TestOnSpark:
    @pytest.mark.parametrize(
        "options",
        [
            "flood.py --protocol=mft-pubsub --brokers=2,4 --moves=0,3 --events=5"
            " --loss=0.1 --seeds=20",
            f"--protocol={REPAIR} --brokers=2,4 --kinds=migrate --kinds=merge --seeds=80",
        ],
        ids=["delivery", "hunt"],
    )
    def test_a_grid_survives_a_killed_driver_and_has_the_same_rows(self, options):
        expected = sweep(options, "plain").returncode
        command = [sys.executable, "-m", "roamcheck", "sweep", "--master=local[1]", "--out=d"]
        command += options.split()
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as driver:
            while not [*Path("d").glob("jobs/*.parquet")] and driver.poll() is None:
                time.sleep(0.02)
            driver.kill()
        assert driver.returncode == -signal.SIGKILL
        assert len(rows_of("d")) < len(rows_of("plain"))
        assert subprocess.run([*command, "--resume"], check=False).returncode == expected
        assert rows_of("d") == rows_of("plain")
