"""A stored trace opens without its model, and says that nothing was executed."""

import json
from pathlib import Path

import pytest

import roamcheck as api
from roamcheck.checker.counterexamples.traces.stored.listing import NOT_EXECUTED
from roamcheck.nodes.errors import ModelError, UsageError
from support.commands import roamcheck

SAMPLES = Path(__file__).parents[2] / "compat" / "samples"
MODEL = """
from roamcheck import Inject, Network, Node

class Till(Node):
    def __init__(self):
        self.total = 0

    def receive(self, sender, amount):
        self.total += amount

def small(till):
    return till.total < 5

def model():
    return Network({"till": Till()}, moves=[[Inject("till", 2), Inject("till", 3)]], always=[small])
"""
BROKEN = {
    "missing": None,
    "removed name": "from roamcheck import NoSuchName\n" + MODEL,
    "missing library": "import no_such_library\n" + MODEL,
    "syntax": MODEL + "def (",
    "exit": "raise SystemExit(0)\n" + MODEL,
    "removed keyword": MODEL.replace("always=", "at_all_times="),
    "invalid keyword": MODEL.replace("always=", "order='any which way', always="),
    "renamed": MODEL.replace("def model", "def shop"),
    "empty": "",
}


def lines_of(path):
    return [json.loads(line) for line in path.read_text(encoding="utf-8").splitlines()]


def needs_model(path):
    header = json.loads(path.read_text(encoding="utf-8").partition("\n")[0] or "{}")
    return "breach" in header and ("network" in header or "variant" in header)


OLD_TRACES = sorted(filter(needs_model, SAMPLES.rglob("*.jsonl")))


@pytest.fixture(scope="module")
def trace(tmp_path_factory):
    folder = tmp_path_factory.mktemp("till")
    (folder / "till.py").write_text(MODEL)
    assert roamcheck("check", folder / "till.py", "--traces", folder).returncode == 1
    [path] = folder.glob("*.jsonl")
    return path


def assert_listed(text, trace):
    header, *steps = lines_of(trace)
    rows = text.splitlines()
    assert [row.split()[0] for row in rows[1 : len(steps) + 1]] == [
        str(number) for number in range(1, len(steps) + 1)
    ]
    assert f"recorded violation of {header['property']}, not confirmed: it fails at" in text
    assert NOT_EXECUTED in rows


@pytest.mark.parametrize("options", [[], ["--steps-only"], ["--interactive"], ["--to=steps"]])
def test_without_a_model_the_steps_are_listed_and_the_replay_is_undecided(trace, options):
    done = roamcheck("replay", trace, *options)
    assert done.returncode == 3
    assert_listed(done.stdout, trace)
    assert "--model FILE.py" in done.stderr


@pytest.mark.parametrize("options", [[], ["--steps-only"]])
@pytest.mark.parametrize("fault", BROKEN)
def test_with_a_model_that_does_not_load_the_steps_are_listed(trace, tmp_path, fault, options):
    if fault == "renamed" and options:
        options = [*options, "--set=size=1"]  # the name may differ here, but no such parameter is
    if BROKEN[fault] is not None:
        (tmp_path / "broken.py").write_text(BROKEN[fault])
    done = roamcheck("replay", trace, "--model", tmp_path / "broken.py", *options)
    assert done.returncode == 2
    assert_listed(done.stdout, trace)
    assert "error: " in done.stderr


def test_an_export_without_a_model_leaves_standard_output_empty(trace):
    done = roamcheck("replay", trace, "--to=mermaid")
    assert (done.returncode, done.stdout) == (3, "")
    assert NOT_EXECUTED in done.stderr


def test_one_step_can_be_chosen_without_a_model(trace):
    done = roamcheck("replay", trace, "--step=2", "--json=-")
    assert [json.loads(line).get("step") for line in done.stdout.splitlines()] == [2, None]


def test_a_json_file_ends_with_the_violation_and_the_exit_code(trace, tmp_path):
    roamcheck("replay", trace, "--model", tmp_path / "gone.py", "--json", tmp_path / "out.json")
    last = lines_of(tmp_path / "out.json")[-1]
    assert (last["breach"], last["exit_code"]) == (lines_of(trace)[0]["breach"], 2)


def test_explore_lists_the_steps_too(trace):
    done = roamcheck("explore", trace, "--no-browser")
    assert done.returncode == 3
    assert_listed(done.stdout, trace)


def test_in_python_the_error_carries_the_steps(trace, tmp_path):
    (tmp_path / "broken.py").write_text(BROKEN["syntax"])
    for target, kind in (None, UsageError), (tmp_path / "broken.py", ModelError):
        with pytest.raises(kind) as caught:
            api.replay(trace, target)
        assert_listed(caught.value.__notes__[0], trace)


def test_the_trace_of_a_variant_opens_without_the_variant(tmp_path):
    path = next(path for path in OLD_TRACES if "variant" in lines_of(path)[0])
    (tmp_path / "mine.py").write_text("import no_such_library\n")
    for file in "mine.py", "gone.py":
        done = roamcheck("replay", path, "--protocol", tmp_path / file)
        assert done.returncode == 2
        assert_listed(done.stdout, path)


@pytest.mark.parametrize("path", OLD_TRACES, ids=lambda path: str(path.relative_to(SAMPLES)))
def test_the_trace_of_each_release_opens_as_json_without_its_model(path):
    _, *recorded = lines_of(path)
    done = roamcheck("replay", path, "--json=-")
    *steps, last = map(json.loads, done.stdout.splitlines())
    assert done.returncode == last["exit_code"] == 3
    assert [step["kind"] for step in steps] == [s.get("do") or s["kind"] for s in recorded]
    assert not any(row["executed"] for row in [*steps, last])
