"""Each counterexample gets a file of its own, whatever its test and property are called."""

from glob import glob

import pytest

from roamcheck.checker.sweeps.plans import scopes
from roamcheck.checker.sweeps.plans.hunts import results
from support.commands import roamcheck

pytest_plugins = ["pytester"]

MODEL = """
from roamcheck import Inject, Network, Node

class Tally(Node):
    def __init__(self):
        self.count = 0
    def receive(self, sender, message):
        self.count += 1

def called(name):
    def unused(tally):
        return tally.count == 0 or not name  # equal properties would be refused
    unused.__name__ = name
    return unused

def network(names=("unused",)):
    always = [*map(called, names)]
    return Network({"tally": Tally()}, moves=[Inject("tally", "x")], always=always)
"""
TEST = """
import pytest

@pytest.mark.parametrize("text", {ids!a})
def test_{name}(roamcheck, text):
    roamcheck(network()).holds()
"""
OPTIONS = ("-q", "-p", "no:cacheprovider", "-p", "no:hypothesispytest", "--roamcheck-traces=kept")
REPLAYED = "still violated by the saved counterexample"
ALIKE = ["a/b", "a:b", "a-b", "A-b", "a-b-"]


def count_files(names):
    """Count the files that these names give on a file system that ignores case."""
    return len({name.lower() for name in names})


@pytest.mark.parametrize("name", ["it", "購\U00020bb7" * 45], ids=["short", "wide"])
def test_each_test_saves_and_replays_its_own_trace(pytester, name):
    pytester.makepyfile(test_ids=MODEL + TEST.format(ids=ALIKE, name=name))
    first = pytester.runpytest_subprocess(*OPTIONS)
    assert REPLAYED not in first.stdout.str()
    assert count_files(glob("*", root_dir="kept")) == len(ALIKE)
    assert REPLAYED in pytester.runpytest_subprocess(*OPTIONS, "-k", "a/b").stdout.str()


def test_a_trace_under_the_name_from_an_earlier_release_is_replayed(pytester):
    pytester.makepyfile(test_ids=MODEL + TEST.format(ids=["Alarms/#"], name="it"))
    pytester.runpytest_subprocess(*OPTIONS)
    (path,) = (pytester.path / "kept").glob("[!.]*")
    path.rename(path.with_name("test_ids.py-test_it-Alarms.unused.2.jsonl"))
    assert REPLAYED in pytester.runpytest_subprocess(*OPTIONS).stdout.str()


def test_a_check_saves_a_trace_for_each_of_similar_properties(tmp_path):
    (tmp_path / "model.py").write_text(MODEL.replace('("unused",)', repr(tuple(ALIKE))))
    roamcheck("check", f"{tmp_path}/model.py:network", "--traces", tmp_path / "kept")
    assert count_files(glob("*", root_dir=tmp_path / "kept")) == len(ALIKE)


@pytest.mark.parametrize("plan", [results, scopes], ids=["hunt", "scopes"])
def test_a_sweep_names_a_file_for_each_of_similar_properties(plan):
    traces = [{"property": name, "trace": "text"} for name in ALIKE]
    row = {"number": 0, "network": "m", "scenario": "s", "result": "{}", "traces": traces}
    files = plan.finding_files(row | {"scenario_text": None, "failed_property": "other"})
    assert count_files(files) == len(ALIKE)
