"""`report` and `--resume` refuse a folder that has the rows of another sweep."""

import json
from dataclasses import replace
from pathlib import Path
from shutil import copytree, rmtree

import pytest

from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.sweeps.jobs import Job, JobList
from roamcheck.checker.sweeps.plans.provenance import require_own_rows
from roamcheck.checker.sweeps.plans.sweep import run_sweep
from roamcheck.checker.sweeps.runners.pipeline import sweep_session
from roamcheck.checker.sweeps.stores.storage import RemoteStore
from support.commands import roamcheck
from support.sweeps import seeded_plan, sweep_into

MODEL = """
from roamcheck import Network, Node, Program

class Holder(Node):
    def __init__(self, n):
        self.n = n

    def receive(self, sender, message):
        pass

def is_positive(node: Holder):
    return node.n > 0

def net(graph={"a": []}, n=1):
    return Network({name: Holder(n) for name in graph}, graph, always=[is_positive])

class Idle(Program):
    def __init__(self, n):
        self.n = n

    async def main(self):
        pass

def program(n=1):
    return Network({"a": Idle(n)}, always=[lambda a: a.n > 0])
"""
HUNT = "held.py:net --nodes 2 --seeds 2"
SWEEPS = {  # the shared words, those of the folder's own sweep, and those of the other
    "grid": ("held.py:net", "--set n=0", "--set n=1"),
    "hunt": (HUNT, "--set n=0", "--set n=1"),
    "later seeds": (HUNT, "--seed 0", "--seed 1"),
    "earlier seeds": (HUNT, "--seed 1", "--seed 0"),
    "scopes": ("held.py:net --nodes 2 --concurrent-moves 1", "--set n=0", "--set n=1"),
    "deviations": ("held.py:program --deviations 0", "--set n=0", "--set n=1"),
    "scenarios": ("client-migration", "--protocol phoenix", "--protocol mft-pubsub"),
}


@pytest.mark.parametrize("kind", SWEEPS)
def test_replaced_rows_are_refused(kind, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("held.py").write_text(MODEL)
    shared, own, other = SWEEPS[kind]

    def run(command):
        return roamcheck(*command.split(), "--master", "none", "--strict").returncode

    code = run(f"sweep {shared} {own} --out own")
    assert run("report own") == code != 2
    assert run(f"sweep {shared} {other} --out other") != 2
    rmtree("own/jobs")
    copytree("other/jobs", "own/jobs")
    assert run(f"sweep {shared} {own} --out own --resume") == 2
    assert run("report own") == 2
    if kind in ("hunt", "scopes"):  # as release 0.10 wrote them
        for path in tmp_path.glob("*/sweep.json"):
            manifest = json.loads(path.read_text())
            del manifest["planned"]
            manifest["format"] = "roamcheck-sweep/7"
            path.write_text(json.dumps(manifest))
        assert run("report own") == 2
        assert run("report other") != 2


def plan_of(key):
    return replace(seeded_plan(range(2)), jobs=JobList([Job(key, 0, None)]))


def test_a_resumed_grid_owns_its_earlier_values(tmp_path):
    sweep_into(tmp_path, plan_of("a"))
    store = sweep_into(tmp_path, plan_of("b"), resume=True)
    require_own_rows(store, store.manifest())


@pytest.mark.slow
def test_added_rows_are_refused_at_a_uri(tmp_path):
    sweep_into(tmp_path / "other", plan_of("c"))
    with sweep_session("local[1]") as session:
        for key in "ab":
            store = RemoteStore((tmp_path / "own").as_uri(), session)
            run_sweep(plan_of(key), store, resume=True)
        require_own_rows(store, store.manifest())
        copytree(tmp_path / "other/jobs", tmp_path / "own/jobs", dirs_exist_ok=True)
        with pytest.raises(FileError, match="another sweep"):
            require_own_rows(RemoteStore(store.location, session), store.manifest())


def test_the_copy_of_a_sweep_that_was_resumed_at_a_uri_is_its_own(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("held.py").write_text(MODEL)
    sweep = ("sweep", "held.py:net", "--master=none", "--out=d", "--resume", "--no-strict")
    manifest = Path("d/sweep.json")
    roamcheck(*sweep, "--set=n=1,2")
    first = manifest.read_text()
    roamcheck(*sweep, "--set=n=1,2,3")
    changes = {key: json.loads(manifest.read_text())[key] for key in ("planned", "questions")}
    manifest.unlink()
    for name, text in (("sweep.json", first), ("resumed.json", json.dumps([0, changes]))):
        Path("d", name).mkdir()
        Path("d", name, "part-0.txt").write_text(text)
    assert roamcheck("report", "d", "--master=none").returncode == 0
    copytree("d", "damaged")
    Path("damaged/resumed.json/part-0.txt").write_text("[0")
    assert roamcheck("report", "damaged", "--master=none").returncode == 2
    assert roamcheck(*sweep, "--set=n=1,2,3,4").returncode == 0
    assert roamcheck("report", "d", "--master=none").returncode == 0
