"""A variant's `measures` agree with arithmetic, reach its baseline, and are guarded."""

import json
from pathlib import Path

import pytest

from roamcheck import UsageError, variant
from roamcheck.spec.messages import Pub
from roamcheck.spec.state import Broker
from support.commands import roamcheck

HEAD = """
from dataclasses import dataclass
from roamcheck import Link, variant
from roamcheck.spec.messages import Pub
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.state import Broker, Subscriber
"""
MEASURES = """
@dataclass(frozen=True)
class Mine(ArrowBroker):
    cache: int = 7

def routes(i: Broker):
    return len(i.routing)

def received(s: Subscriber):
    return len(s.received)

def has_two(s: Subscriber):
    return len(s.received) >= 2

def time(now, i: Broker):
    return now

def in_flight(net):
    return len(net.in_flight)

def ends(link: Link):
    return 2

def energy(sender, receiver, message):
    return 2.5

def sent_at(m: Pub, now):
    return now

def annotated(i: Mine):
    return 1

def cache(i: Broker):
    return i.cache

measures = [routes, received, has_two, time, in_flight, ends, energy, sent_at, annotated, cache]
protocol = variant("mft-pubsub-r", broker=Mine, measures=measures)
"""
STAR = "--brokers 1 --subscribers 3 --moves 0 --events 4 --loss 0 --seeds 2"


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def sweep(source, options):
    Path("mine.py").write_text(HEAD + source)
    return roamcheck(
        "sweep", *options.split(), "--out", "out", "--master", "none", "--workers", "1"
    )


def measured(options):
    """Return the quantities of the baseline and of the variant."""
    done = sweep(MEASURES, f"--protocol mft-pubsub-r --protocol mine.py {options}")
    assert done.returncode == 0, done
    assert roamcheck("report", "out", "--json", "out.json").returncode == 0
    return [cell["measures"] for cell in json.loads(Path("out.json").read_text())["cells"]]


def estimates(quantities, expected):
    return {heading: quantities[heading]["estimate"] for heading in expected}


def test_without_a_clock_each_state_at_rest_lasts_one_step():
    base, mine = measured(STAR)
    expected = {
        "mean routes": 3,
        "mean received": (0 + 1 + 2 + 3) / 4,
        "peak received": 4,
        "has_two (%)": 50,
        "mean time": (0 + 1 + 2 + 3) / 4,
        "mean in_flight": 0,
        "peak in_flight": 3,
        "energy per run": 3 * 4 * 2.5,
        "sent_at per run": 3 * (1 + 2 + 3 + 4),
    }
    assert estimates(mine, expected) == estimates(base, expected) == expected
    assert mine.keys() - base.keys() == {
        f"{word} {name}" for word in ("mean", "peak") for name in ("annotated", "cache")
    }
    assert not {"mean has_two", "mean ends", "delay (s)"} & mine.keys()
    assert mine["energy per run"]["difference"]["estimate"] == 0
    assert mine["mean cache"]["difference"] is base["energy per run"]["difference"] is None


def test_with_a_clock_a_state_counts_for_as_long_as_it_lasts():
    base, mine = measured(f"{STAR} --hop 0.25")
    expected = {
        "mean received": (2.75 + 1.75 + 0.75) / 4,  # events arrive at 1.25 s, 2.25 s and so on
        "has_two (%)": 100 * 1.75 / 4,
        "mean time": 2,
        "mean in_flight": 3 * 3 * 0.25 / 4,
        "sent_at per run": 3 * (1.25 + 2.25 + 3.25 + 4.25),
        "median delay (s)": 0.25,
        "95th percentile delay (s)": 0.25,
    }
    assert estimates(mine, expected) == estimates(base, expected) == pytest.approx(expected)


@pytest.mark.parametrize("clock", ["", "--hop 0.1"])
def test_lost_and_repeated_messages_count_and_links_may_fail(clock):
    options = "--brokers 3 --moves 4 --events 3 --loss 30% --reading acknowledged-links=on"
    base, mine = measured(f"{options} --seeds 2 {clock}")
    cell = json.loads(Path("out.json").read_text())["cells"][1]
    assert cell["lost"] > 0
    assert mine["energy per run"]["estimate"] == 2.5 * cell["sent"] / 2
    assert mine["messages lost (%)"]["estimate"] == pytest.approx(100 * cell["lost"] / cell["sent"])
    assert mine["mean ends"]["estimate"] == 2
    assert {mine[heading]["difference"]["estimate"] for heading in base} == {0}


@pytest.mark.parametrize(
    ("body", "words"),
    [
        ("return i.routing", "the measure f returns a tuple; return a number"),
        ("pass", "the measure f returns None"),
        ("return float('nan')", "must return a finite number"),
        ("return 1 / 0", "the measure f raises ZeroDivisionError"),
        ("SEEN.append(1); return 1", "SEEN"),
    ],
)
def test_a_bad_result_or_a_side_effect_is_refused(body, words):
    source = (
        f"SEEN = []\ndef f(i: Broker):\n    {body}\nprotocol = variant('phoenix', measures=[f])"
    )
    done = sweep(source, f"--protocol phoenix --protocol mine.py {STAR}")
    assert done.returncode == 2
    assert words in " ".join(done.stderr.split())


def only_time(now): ...
def mixed(i: Broker, m: Pub): ...
def unknown(x): ...
def duplicates(message): ...
def fine(message): ...


@pytest.mark.parametrize(
    ("measures", "words"),
    [
        ([only_time], "must take either nodes"),
        ([mixed], "must take either nodes"),
        ([unknown], "call the parameter x `sender`"),
        ([duplicates], "needs a name of its own"),
        ([fine, fine], "needs a name of its own"),
        ([lambda message: 1], "needs a name of its own"),
        ({"name": fine}, "expected measures="),
        (None, "expected measures="),
        ([3], "function"),
    ],
)
def test_a_bad_measure_is_refused(measures, words):
    with pytest.raises(UsageError, match=words):
        variant("phoenix", measures=measures)
