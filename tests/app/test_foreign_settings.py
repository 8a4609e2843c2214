"""Settings that the user made for other tools neither change nor break a run."""

import inspect
import json
import os
import sys
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock, patch

import pytest
from hypothesis import Phase, settings

from roamcheck import UsageError, probability
from roamcheck.app.cli.terminal import report
from roamcheck.app.pages import exhibits, figures
from roamcheck.app.sweeping import attach_delivery
from roamcheck.checker.hunts.sampling.hypothesis_calls import quiet_settings
from roamcheck.checker.support.storage.files import FileError
from roamcheck.simulator.timing import Timing
from support.commands import roamcheck

ROOT = Path(__file__).parents[2]
RELAY = str(Path(__file__).with_name("relay_model.py"))
BROKEN_NAMES = """
from roamcheck import Network, Node

def fails(a: Node):
    return a is None

def blind(a: Node):
    return True

fails.__name__, blind.__name__ = "fails\\nPASSED", "blind\\nPASSED"

def model():
    return Network({"a\\nPASSED": Node()}, always=[fails, blind])
"""


def test_force_color_starts_no_spinner_in_a_pipe(monkeypatch, capsys):
    monkeypatch.setenv("FORCE_COLOR", "1")
    assert not report.has_status_line()


def test_no_setting_comes_from_the_profile_of_hypothesis():
    """The profile stands in for any values. A new setting of Hypothesis fails this test."""
    names = {*inspect.signature(settings.__init__).parameters} - {"self", "parent"}
    profile = SimpleNamespace(**dict.fromkeys(names, "inherited"))
    with patch.object(type(settings), "default", profile):
        ours = quiet_settings(1, [Phase.generate])
    inherited = {name for name in names if getattr(ours, name) == "inherited"}
    assert inherited == {"stateful_step_count"}  # only for rule-based state machines


def draw(folder):
    return exhibits.write_figures(folder, {"empty": lambda: figures.plot_verdicts({})})


def test_a_matplotlibrc_changes_no_figure_and_stays_in_force(tmp_path):
    matplotlib = pytest.importorskip("matplotlib")
    plain = [path.read_bytes() for path in draw(tmp_path)]
    with matplotlib.rc_context({"text.usetex": True, "axes.facecolor": "red"}):
        assert [path.read_bytes() for path in draw(tmp_path)] == plain
        assert matplotlib.rcParams["text.usetex"]


def test_a_failed_write_leaves_the_earlier_figure(tmp_path, monkeypatch):
    pytest.importorskip("matplotlib")
    (tmp_path / "empty.svg").write_text("earlier")
    monkeypatch.setattr(Path, "replace", Mock(side_effect=OSError("No space left on device")))
    with pytest.raises(FileError, match="No space"):
        draw(tmp_path)
    assert [path.read_text() for path in tmp_path.iterdir()] == ["earlier"]


def test_the_example_notebook_gives_spark_its_python():
    cells = json.loads((ROOT / "examples/variant.ipynb").read_text("utf-8"))["cells"]
    (source,) = (text for cell in cells if "getOrCreate" in (text := "".join(cell["source"])))
    sql = Mock()
    sql.SparkSession.builder.getOrCreate = lambda: os.environ.get("PYSPARK_PYTHON")
    with patch.dict(sys.modules, {"pyspark.sql": sql}), patch.dict(os.environ):
        os.environ.pop("PYSPARK_PYTHON", None)
        exec(source, names := {})
    assert names["spark"] == sys.executable


class EagerConnectFrame:
    """Has HTML, as under `eagerEval`, and takes any attribute for a column, as on Spark Connect."""

    def _repr_html_(self):
        return "<table></table>"

    def __getattr__(self, name):
        return object()


@pytest.fixture
def jobs(tmp_path):
    pytest.importorskip("matplotlib")
    pytest.importorskip("pyarrow")
    from roamcheck.checker.sweeps.stores.local_store import LocalStore

    sweep = "sweep --brokers 2 --moves 1 --events 1 --loss 0 --seeds 1 --master none --out"
    assert roamcheck(*sweep.split(), tmp_path / "d").returncode == 0
    store = LocalStore(tmp_path / "d")
    frame = EagerConnectFrame()
    attach_delivery(frame, store, SimpleNamespace(asked=store.manifest()["asked"]))
    return frame


def test_a_notebook_shows_the_curves_of_any_frame(jobs):
    formatters = pytest.importorskip("IPython.core.formatters")
    shown, _ = formatters.DisplayFormatter().format(jobs, include=["text/html", "image/svg+xml"])
    assert shown["image/svg+xml"].startswith("<svg")
    assert shown["text/html"].startswith("<svg")  # with the caption, and not the frame's rows


def test_every_rate_may_be_a_percentage():
    assert Timing(loss="20%") == Timing(loss=0.2)
    results = probability(RELAY, ["20%", {"relay": "20%"}])
    assert [result.loss for result in results] == [0.2, {"relay": 0.2}]
    assert [results[0].exit_code(most) for most in ("40%", "30%")] == [0, 1]
    assert roamcheck("probability", RELAY, "--loss", "20%", "--at-most", "40%").returncode == 0
    with pytest.raises(UsageError, match="expected a rate"):
        Timing(loss="120%")


@pytest.mark.parametrize("command", ["check", "check --property x", "simulate", "probability"])
def test_a_line_break_in_a_name_starts_no_line(command, tmp_path):
    (tmp_path / "names.py").write_text(BROKEN_NAMES)
    done = roamcheck(*command.split(), "names.py", cwd=tmp_path)
    text = done.stdout + done.stderr
    assert "fails\\nPASSED" in text
    assert not [line for line in text.splitlines() if line.lstrip().startswith("PASSED")]


def test_the_windows_job_cannot_block_a_release():
    workflow = (ROOT / ".github/workflows/ci.yml").read_text("utf-8")
    job = workflow.split("\n  windows:\n")[1].split("\n\n")[0]
    assert "\n    continue-on-error: true\n" in job
