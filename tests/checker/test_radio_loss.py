"""A measurement's losses have the rate and the bursts that were asked for."""

import json
import re
from itertools import groupby
from statistics import fmean

import pyarrow.parquet as pq
import pytest

from roamcheck.checker.radio_loss import LossModel, Tosses
from tests.support.commands import roamcheck

TOSSES = 40_000


@pytest.mark.parametrize(
    ("rate", "burst"), [(0.2, None), (0.2, 1), (0.2, 4), (0.05, 8), (0.5, 2.5), (0.7, 6)]
)
def test_the_rate_and_the_bursts_follow_the_closed_form(rate, burst):
    tosses = Tosses(LossModel(rate, burst=burst), seed=1)
    lost = [tosses.is_lost(n, "b1", "b2", "e1") for n in range(TOSSES)]
    runs = [len([*run]) for is_lost, run in groupby(lost) if is_lost]
    mean = burst or 1 / (1 - rate)
    # The lengths are geometric, so their variance is mean × (mean − 1).
    assert fmean(runs) == pytest.approx(mean, abs=4 * (mean * (mean - 1) / len(runs)) ** 0.5)
    assert fmean(lost) == pytest.approx(rate, abs=4 * (2 * mean * rate / TOSSES) ** 0.5)
    assert sum(n == 1 for n in runs) / len(runs) == pytest.approx(1 / mean, abs=0.04)


def test_each_direction_has_its_own_channel():
    tosses = Tosses(LossModel(0.2, burst=8), seed=2)
    ends = ("b1", "b2"), ("b2", "b1")
    pairs = [[tosses.is_lost(n, u, v, "e1") for u, v in ends] for n in range(TOSSES)]
    assert fmean(map(all, pairs)) == pytest.approx(0.2**2, abs=0.015)


@pytest.mark.parametrize(
    ("u", "v", "kind", "rate", "keys"),
    [
        ("b1", "b2", "SUB", 0, []),
        ("b1", "b2", "PUB", 0.3, ["PUB"]),
        ("s1", "b1", "PUB", 0.3, ["PUB"]),
        ("b1", "b3-line", "SUB", 0.2, ["b3"]),
        ("s1", "b1", "SUB", 0.1, ["subscriber"]),
        ("b1", "s2", "PUB", 0.05, [("broker", "s2")]),
    ],
)
def test_a_direction_decides_the_rate_and_else_the_highest_key(u, v, kind, rate, keys):
    keyed = ("PUB", 0.3), ("subscriber", 0.1), ("b3", 0.2), (("broker", "s2"), 0.05)
    assert LossModel(0.3, keyed).rate_of(u, v, (kind,)) == (rate, keys)


def measure(folder, *options):
    words = "--protocol=mft-pubsub-r", "--brokers=4", "--seeds=6", "--master=none", "--workers=1"
    return roamcheck("sweep", *words, "--out", folder, "--json", "-", *options)


def cells(folder, *options):
    records = map(json.loads, measure(folder, *options).stdout.splitlines())
    return [cell for record in records for cell in record.get("cells", ())]


def test_the_bursts_of_independent_losses_change_nothing(tmp_path):
    found = cells(tmp_path, "--loss=20%", "--loss=burst=off,1.25,8")
    independent, same, bursty = ((each["sent"], each["lost"]) for each in found)
    assert independent == same != bursty
    assert [each["burst"] for each in found] == [None, 1.25, 8]


def test_the_keys_share_the_losses_and_an_idle_one_is_reported(tmp_path):
    keys = "broker->broker=30%", "subscriber=10%", "SUB=50%", "s1=5%"
    done = measure(tmp_path, *(f"--loss={key}" for key in keys))
    summary = json.loads(done.stdout.splitlines()[-1])
    [cell] = summary["cells"]
    sent, lost = cell["sent_by_key"], cell["lost_by_key"]
    assert (sum(sent.values()), sum(lost.values())) == (cell["sent"], cell["lost"])
    for key, rate in ("broker→broker", 0.3), ("subscriber", 0.1):
        assert lost[key] / sent[key] == pytest.approx(rate, abs=4 * (rate / sent[key]) ** 0.5)
    # No run subscribes, and the higher rate of all subscribers hides that of s1.
    assert sorted(re.findall(r"--loss (\S+) had no effect", done.stderr)) == ["SUB", "s1"]


def test_instant_client_links_take_no_key(tmp_path):
    done = measure(tmp_path, "--loss=s1=20%", "--client-links=instant")
    assert (done.returncode, "no such link" in done.stderr) == (2, True), done.stderr


def test_lost_events_come_back_but_lost_control_messages_do_not(tmp_path):
    [events], [control] = (
        cells(tmp_path / key, "--radio=detected", f"--loss={key}=40%") for key in ("PUB", "MIG")
    )
    assert events["lost"] > 0
    assert control["delivered"] < events["delivered"] == events["wanted"]


@pytest.mark.parametrize(
    ("loss", "reason"),
    [
        (["burst=4"], "needs a rate too"),
        (["20%", "burst=0.5"], "expected 1 or more"),
        (["80%", "burst=2"], "a mean burst is at least 4"),
        (["PUBB=20%"], "key of --loss"),
        (["b9=20%"], "key of --loss"),
        (["subscriber->s1=20%"], "no such link"),
        (["b1->b1=20%"], "no such link"),
    ],
)
def test_an_impossible_radio_is_refused(tmp_path, loss, reason):
    done = measure(tmp_path, *(f"--loss={each}" for each in loss))
    assert (done.returncode, reason in " ".join(done.stderr.split())) == (2, True), done.stderr


@pytest.mark.parametrize("loss", [["--loss=0"], []], ids=["delivery", "hunt"])
def test_the_seed_that_a_sweep_names_repeats_no_run(tmp_path, loss):
    def run(seed):
        options = "--protocol=mft-pubsub-r", "--brokers=2", "--moves=1", "--seeds=3", *loss
        folder = tmp_path / str(seed)
        done = roamcheck("sweep", *options, f"--seed={seed}", "--master=none", "--out", folder)
        [fresh] = re.findall(r"fresh runs, use --seed (\d+)", done.stdout)
        return {*pq.read_table(folder / "jobs")["seed"].to_pylist()}, fresh

    seeds, fresh = run(1)
    assert (seeds, run(fresh)[0]) == ({1, 2, 3}, {4, 5, 6})
