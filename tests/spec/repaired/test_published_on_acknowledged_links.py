"""The published protocols and their variants on acknowledged links."""

from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from roamcheck import check, hunt, load, replay, variant
from roamcheck.nodes.errors import UsageError
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.protocols import PROTOCOLS
from roamcheck.spec.readings import REPAIRED
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Broker
from support.commands import roamcheck

PUBLISHED = [name for name in PROTOCOLS if name != REPAIRED]
ON = {"acknowledged-links": "on"}
LOSSY = {"reading": ON, "assumptions": {"radio": "silent"}}
FAVOURABLE = str(Path(__file__).parents[3] / "examples/variants/favourable.py")


def counts(result):
    return result.stats.states, result.stats.transitions, result.stats.quiescent


@pytest.mark.parametrize("protocol", [*PUBLISHED, FAVOURABLE], ids=lambda name: Path(name).name)
def test_the_layer_recovers_a_lost_event_in_every_engine(protocol):
    check(load("loss-silent-event", protocol=protocol)).assert_violated("delivered")
    system = load("loss-silent-event", protocol=protocol, reading=ON, repeats=1)
    tabled, reference = (check(system, engine=e, reduce=False) for e in ("tabled", "reference"))
    assert tabled.ok
    assert reference.ok
    assert check(system).ok
    assert counts(tabled) == counts(reference)


@pytest.mark.parametrize("protocol", ["phoenix-2016", "modular", "mft-pubsub"])
def test_engines_agree_on_a_hand_over_under_loss(protocol):
    system = load("client-migration", protocol=protocol, losses=1, world="ideal", **LOSSY)
    tabled, reference = (check(system, engine=e, reduce=False) for e in ("tabled", "reference"))
    assert counts(tabled) == counts(reference)
    assert tabled.traces.keys() == reference.traces.keys() == check(system).traces.keys()


@pytest.mark.parametrize("protocol", ["modular-2016", "phoenix", "modular", "mft-pubsub"])
def test_a_hunts_failures_replay_in_the_exhaustive_model(protocol, tmp_path):
    found = hunt(protocol=protocol, brokers=3, examples=12, first=True, **LOSSY)
    assert found.traces
    for name, trace in found.traces.items():
        trace.save(tmp_path / "trace.jsonl")
        again = replay(tmp_path / "trace.jsonl")
        assert again.system.settings()["readings"]["acknowledged-links"] == "on"
        assert (again.property, len(again.steps)) == (name, len(trace.steps))


@dataclass(frozen=True)
class Logging(Broker):
    lines: int = 0  # the repair's broker has a field of this name for its links


def count_and_rebuild(i, z, m, rules):
    i, sends = alg1.on_pub(i, z, m, rules)
    return Reaction(replace(i, lines=1, link_ends=()), sends)


def test_a_variants_broker_cannot_disturb_the_layer():
    protocol = variant("mft-pubsub", replace={alg1.on_pub: count_and_rebuild}, broker=Logging)
    assert check(load("loss-silent-event", protocol=protocol, reading=ON, repeats=1)).ok


def test_the_overlay_alone_has_nothing_to_acknowledge():
    with pytest.raises(UsageError, match="the protocol none sends only heartbeats"):
        load("restless-ring", protocol="none", reading=ON)


def test_no_proof_of_a_published_protocol_claims_to_cover_the_layer():
    result = roamcheck("prove", "mft-pubsub", "--reading=acknowledged-links=on")
    assert result.returncode in (2, 3)
    assert "does not model links with acknowledged-links" in " ".join(
        (result.stdout + result.stderr).split()
    )
