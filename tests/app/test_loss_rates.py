"""All commands read a rate of loss alike, and one that cannot use it names one that can."""

import json
import shlex

import pytest

from roamcheck.app.cli.commands.papers.evaluate import plot_metric
from roamcheck.app.cli.commands.papers.radio_simulation import medians
from roamcheck.checker.probability.rates import parse_losses
from roamcheck.nodes.errors import UsageError
from support.commands import roamcheck

SHORT = ("C2", "--set=publishes=10", "--set=lasts=20", "--seeds=1")


def test_a_percentage_is_the_same_rate_as_its_fraction():
    assert parse_losses(["0%,0,0.7%,0.007, 20% ,100%"]) == [0, 0.007, 0.2, 1]
    assert parse_losses(["a->b=5%"]) == [{("a", "b"): 0.05}]


@pytest.mark.parametrize("text", ["20", "-1%", "%", "5%%", "nan%", "snan", "inf%", "1e-9999999%"])
def test_what_is_no_rate_is_refused(text):
    with pytest.raises(UsageError):
        parse_losses([text])


def radio_run(*options):
    return json.loads(roamcheck("simulate", *SHORT, *options, "--json=-").stdout)


def advised(done):
    """Return the arguments of the command that standard error tells the user to run."""
    return shlex.split(done.stderr.partition("run:")[2].strip().splitlines()[0])[1:]


def test_the_radio_loses_frames_at_the_rate():
    plain = radio_run()
    lossy = radio_run("--loss=40%")
    assert radio_run("--loss=0") == plain
    assert radio_run("--set=loss=0.4") == lossy
    assert 0 < lossy["overall_rate"] < plain["overall_rate"]


def test_no_events_have_no_rate_and_no_delay():
    dead = radio_run("--loss=1")
    plain = radio_run()
    assert (dead["rate"], dead["overall_rate"]) == (None, 0)
    assert not medians([dead]).keys() & {"rate", "hops", "delay"}
    assert "rate" not in medians([dead | {"rate": 1.0}])  # as 0.10.0 stored it
    assert medians([dead, plain])["delay"] == plain["delay"]


@pytest.mark.parametrize("percent", [0, 20, 100])
def test_only_runs_without_loss_stand_beside_published_values(percent, tmp_path):
    evaluate = ["evaluate", "--speeds=2", "--protocols=mft-pubsub", "--master=none", "--out=out"]
    for command in (["simulate"], evaluate):
        done = roamcheck(*command, *SHORT, f"--set=loss={percent}%", cwd=tmp_path)
        assert (done.returncode, "published" in done.stdout) == (0, not percent)
    resume = [f"--set=loss={percent / 100}", "--resume", "--json=-"]
    record = json.loads(roamcheck(*evaluate, *SHORT, *resume, cwd=tmp_path).stdout)
    (axes,) = plot_metric([record], "rate", "", logarithmic=False).axes
    assert len(axes.get_legend().texts) == (1 if percent else 2)


@pytest.mark.parametrize("options", ["", "--losses=0"])
def test_a_simulation_that_cannot_lose_names_one_that_does(options, monkeypatch):
    monkeypatch.setenv("COLUMNS", "60")
    words = f"simulate broker-migration-publish --protocol mft-pubsub-r --seeds 3 {options}".split()
    reliable = roamcheck(*words, "--loss=90%")
    lossy = roamcheck(*advised(reliable))
    assert (reliable.returncode, lossy.returncode, lossy.stderr) == (2, 1, "")


@pytest.mark.parametrize("option", ["--losses=9", "--radio=detected"])
def test_a_budget_or_a_radio_alone_lets_a_simulation_lose(option):
    words = "simulate broker-migration-publish --protocol mft-pubsub-r --seeds 3 --loss=90%"
    assert roamcheck(*words.split(), option).returncode == 1


def test_a_hunt_names_the_sweep_that_takes_its_rate(tmp_path):
    refused = roamcheck("hunt", "--protocol=mft-pubsub-r", "--radio=detected:2", "--loss=20%")
    assert refused.returncode == 2
    done = roamcheck(*advised(refused), "--seeds=1", "--json=-", cwd=tmp_path)
    (cell,) = json.loads(done.stdout)["cells"]
    assert (cell["protocol"], cell["radio"], cell["loss"]) == ("mft-pubsub-r", "detected", 0.2)
