"""Scenarios and networks give results of the same shape, tied to their inputs."""

import json
import shutil
from pathlib import Path

import pytest

from roamcheck.app.cli.commands.replay import replay_command
from support.commands import roamcheck
from support.contract import MODELS
from support.tables import sample

EDITS = {"scenario": ('at = "b2"', 'at = "b1"'), "network": ("received > 0", "received >= 0")}
HOLDING = {"scenario": "no-phantom", "network": "bounded"}
SEARCH = "hunt --strategy swarm --seeds 30"
SIMULATE = "simulate --seeds 30 --moves 0.02"
FORMS = {
    "text": " is violated, ",
    "steps": " is violated, ",
    "html": "<html",
    "svg": "<svg",
    "shiviz": '{"b1":',
    "mermaid": "sequenceDiagram",
    "itf": '"#meta"',
}


def as_json(line, *args):
    done = roamcheck(*line.split(), *args, "--json", "-")
    assert done.stdout, done.stderr
    return done.returncode, json.loads(done.stdout.splitlines()[0])


def replay(kind, trace, *args, feed=None):
    return roamcheck(
        "replay", trace, *["--model", MODELS[kind]] * (kind == "network"), *args, feed=feed
    )


def edit(kind, path):
    assert EDITS[kind][0] in path.read_text()
    path.write_text(path.read_text().replace(*EDITS[kind]))


@pytest.mark.parametrize(
    ("line", "code"),
    sample(
        [
            ("check --property HOLDING", 0),
            ("check --property delivered", 1),
            ("check --property delivered --world both", 1),
            ("check --property delivered --engine reference", 1),
            ("check --property HOLDING --max-states 2", 3),
            (f"{SEARCH} --property delivered", 1),
            (f"{SEARCH} --property HOLDING", 0),
            (f"{SIMULATE} --property HOLDING", 0),
            (SIMULATE, 1),
            ("probability --property HOLDING", 0),
            ("probability --property delivered", 1),
            ("probability --property HOLDING --max-states 2", 3),
            *(
                (f"{command} --property misspelt", 2)
                for command in ("check", SEARCH, SIMULATE, "probability")
            ),
        ],
        rows=10,
    ),
)
def test_toml_and_python_models_give_the_same_json_keys_and_exit_code(line, code):
    shapes = []
    for kind, model in MODELS.items():
        actual, record = as_json(line.replace("HOLDING", HOLDING[kind]), model)
        assert actual == code, kind
        shapes.append(
            ({*record}, {key for p in record.get("properties", {}).values() for key in p})
        )
    (keys, of_properties), (network_keys, of_network_properties) = shapes
    assert of_properties == of_network_properties
    # Only a network's hunt has graphs, goals and a sampler to report on.
    assert keys <= network_keys if line.startswith("hunt") else keys == network_keys


def test_run_validate_and_replay_give_the_same_json_keys_for_toml_and_python(stored):
    arguments = {"link", "move"}  # of the first step's action
    scenario, network = (
        [
            as_json("run --tasks --seeds 1", model)[1]["runs"][0].keys(),
            as_json("validate", stored("logs", kind), "--of", model)[1].keys(),
            as_json("replay", stored("trace", kind), "--model", model)[1].keys() - arguments,
        ]
        for kind, model in MODELS.items()
    )
    assert scenario == network


@pytest.mark.parametrize("world", ["real", "ideal"])
@pytest.mark.parametrize(
    "line", sample(["check", SEARCH, SIMULATE, "check --checkpoint saved"], rows=5, seed=1)
)
def test_traces_saved_by_each_command_replay(kind, world, line):
    lossy = [
        "--losses",
        1,
        *["--radio", "silent"] * (kind == "scenario"),
        *["--loss", 0.5] * (line == SIMULATE),
    ]
    done = roamcheck(*line.split(), MODELS[kind], *lossy, "--world", world, "--traces", "out")
    traces = sorted(Path("out").glob("*.jsonl"))
    assert done.returncode == 1, done.stderr
    assert traces
    for trace in traces:
        replayed = replay(kind, trace, "-v")
        assert (replayed.returncode, replayed.stderr) == (0, "")
        assert ("world ideal" in replayed.stdout) == (world == "ideal")


@pytest.mark.parametrize(
    "form", next(p.type.choices for p in replay_command.params if p.name == "form")
)
def test_replay_exports_every_format(stored, kind, form):
    done = replay(kind, stored("trace", kind), "--to", form)
    assert done.returncode == 0, done.stderr
    assert FORMS[form] in done.stdout


def test_interactive_replay_shows_node_states(stored, kind):
    done = replay(kind, stored("trace", kind), "--interactive", feed="next\nstate s1\n")
    assert done.returncode == 0, done.stderr
    assert "received" in done.stdout


def test_trace_does_not_replay_after_the_model_is_repaired(stored, kind):
    edit(kind, model := Path(shutil.copy(MODELS[kind], ".")))
    assert roamcheck("replay", stored("trace", kind), "--model", model).returncode == 4


@pytest.mark.parametrize(
    "line", sample(["sweep --master none --out saved", "check --checkpoint saved"], rows=3)
)
def test_resume_refuses_other_options_and_an_edited_model(kind, line):
    model = Path(shutil.copy(MODELS[kind], "."))
    args = (*line.split(), model, "--resume")
    assert [roamcheck(*args).returncode for _ in range(2)] == [1, 1]
    other_world = roamcheck(*args, "--world", "ideal")
    edit(kind, model)
    for done in (other_world, roamcheck(*args)):
        assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1), done.stderr
        assert "saved" in done.stderr


INDEPENDENT = """
from dataclasses import dataclass
from roamcheck import Network, Inject

@dataclass(frozen=True)
class Counter:
    count: int = 0

    def receive(self, sender, peer):
        return Counter(self.count + 1), [(sender or peer, "ping")] * (self.count < 2)

def bounded(a0):
    return a0.count <= 3

def pairs():
    links = [(f"a{n}", f"b{n}") for n in range(6)]
    nodes = {name: Counter() for link in links for name in link}
    return Network(nodes, links, [Inject(a, b) for a, b in links], always=[bounded])
"""


def test_check_output_says_when_partial_order_reduction_was_used(kind):
    Path("pairs.py").write_text(INDEPENDENT)
    line = {"scenario": "check peers-b", "network": "check pairs.py"}[kind]
    (code, reduced), (full_code, full) = as_json(line), as_json(line, "--no-reduction")
    assert (reduced["reductions"], full["reductions"], code) == (["partial-order"], [], full_code)
    assert reduced["states"] < full["states"]
    text = roamcheck(*line.split(), "--tell", "none", "-v").stdout
    assert "partial-order reduction" in text
    assert f"all {reduced['states']:,} states" not in text
