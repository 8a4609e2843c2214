"""The strengthened `arrow` invariant is inductive, holds in real executions and kills mutants."""

from __future__ import annotations

import json
import subprocess
import sys
from itertools import product

import pytest

from roamcheck.checker.papers.mutants import apply
from roamcheck.checker.papers.proofs import arrow_links
from roamcheck.checker.papers.proofs.arrow_links import (
    ARROW,
    LinkEnd,
    link_end,
    link_states,
    make_message,
    message_letter,
    violated_broker_conjunct,
    violated_link_conjunct,
)
from roamcheck.checker.papers.proofs.induction import InductionResult
from roamcheck.checker.papers.proofs.symbolic import Oracle
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.spec.messages import LOST, BrokerId, SubscriberId, Timestamp
from roamcheck.spec.protocols import PROTOCOLS
from roamcheck.spec.readings import NAMED_SETS
from roamcheck.spec.repaired.arrow import arrow
from roamcheck.spec.repaired.state import HOST, JOINER, ArrowBroker
from support import naive
from support.ideal_world import ideal_config
from support.tables import sample

PRINTED = NAMED_SETS["printed"].with_values(PROTOCOLS["mft-pubsub-r"].printed())
S1 = SubscriberId("s1")


def induction_failures(mutant=None):
    result = InductionResult()
    algorithms = apply(mutant) if mutant is not None else None
    arrow_links.induct(PRINTED, algorithms, Oracle(), lambda seen: None, result)
    assert len(result.paths) > 15
    return {(reaction, conjunct) for _, reaction, conjunct in result.counterexamples}


@pytest.fixture
def two_neighbours(monkeypatch):
    """Limit the proof to brokers with at most two neighbours."""
    monkeypatch.setattr(arrow_links, "NEIGHBOURS", arrow_links.NEIGHBOURS[:2])
    link_states.cache_clear()


@pytest.mark.usefixtures("two_neighbours")
@pytest.mark.parametrize(
    ("mutant", "reaction", "conjunct"),
    [
        ("mftr-1-l13-never", "BSUB (claim) from a broker", ARROW),
        ("mftr-1-l13-any-role", "SUB (claim) from a broker", ARROW),
        ("mftr-4-l76-not-pointed", "migrate", ARROW),
        (
            "mftr-4-l95-never",
            "BMIG from a broker",
            "a joiner that does not know s will receive a claim",
        ),
        (
            "mftr-3-l63-not-greeted",
            "BSUB from a broker",
            "until BMIG arrives the host sends nothing, and does not point over the link",
        ),
        ("mftr-1-l19-never", "migrate", "a next hop is a greeted neighbour, s or lost"),
    ],
)
def test_mutant_breaks_the_expected_conjunct_of_the_next_hop_invariant(mutant, reaction, conjunct):
    assert (reaction, conjunct) in induction_failures(mutant)


@pytest.mark.usefixtures("two_neighbours")
@pytest.mark.parametrize(
    "mutant",
    sample(
        [
            "mftr-1-l5-not-turned",
            "mftr-1-l6-to-sender",
            "mftr-1-l13-never",
            "mftr-3-l43-never",
            "mftr-3-l38-claims",
        ],
        rows=3,
    ),
)
def test_induction_proof_of_the_next_hop_invariant_fails_for_a_mutant(mutant):
    assert induction_failures(mutant)


@pytest.mark.parametrize(
    "name",
    sample(
        [
            "free-star",
            "merge-reroot",
            "figure-1b-concurrent",
            "subscribe-from-scratch",
            "free-cut-and-merge",
            "crash-volatile",
        ],
        rows=3,
        seed=3,
    ),
)
def test_reachable_states_satisfy_the_strengthened_next_hop_invariant(name):
    config = ideal_config(load_scenario(name), protocol="mft-pubsub-r")
    layout, links, seen = config.layout(), 0, naive.explore(config.model())
    for state in seen.depth:
        for (u, v), outgoing in layout.channel.items():
            if (
                u in layout.broker
                and v in layout.broker
                and v in state[layout.broker[u]].neighbours
            ):
                i, y = state[layout.broker[u]], state[layout.broker[v]]
                channels = (
                    "".join(map(message_letter, state[slot]))
                    for slot in (outgoing, layout.channel[v, u])
                )
                assert (
                    violated_link_conjunct(link_end(i, y.me), link_end(y, i.me), *channels) is None
                )
                assert violated_broker_conjunct(i) is None
                links += 1
    assert links > 100


def broker(me, other, state: LinkEnd):
    hop = other if state.points else LOST
    stamps = ((S1, Timestamp(1, 1)),) if state.knows else ()
    return ArrowBroker(
        me,
        (other,),
        (),
        (),
        timestamps=stamps,
        directions=((S1, hop),) if state.heard else (),
        greeted=((other, state.role),),
    )


def test_prover_and_model_checker_agree_on_the_next_hop_invariant():
    """Compare both on links between two brokers that know the subscriber."""
    b1, b2 = BrokerId("b1"), BrokerId("b2")
    kinds = {"T": "TURN", "C": "BMIG (C)", "O": "BMIG (O)", "c": "BSUB (claim)", "d": "BSUB"}
    channels = [channel for n in range(3) for channel in product(kinds, repeat=n)]
    for points, points_back, role, outgoing, incoming in product(
        (False, True), (False, True), (JOINER, HOST), channels, channels
    ):
        i, y = (
            LinkEnd(points, True, True, role),
            LinkEnd(points_back, True, True, HOST if role == JOINER else JOINER),
        )
        violation = arrow(
            broker(b1, b2, i),
            broker(b2, b1, y),
            *(
                [make_message(kinds[code], None) for code in channel]
                for channel in (outgoing, incoming)
            ),
        )
        conjunct = violated_link_conjunct(i, y, "".join(outgoing), "".join(incoming))
        assert conjunct == ARROW or violation is None or conjunct is not None
        assert conjunct != ARROW or violation is not None


@pytest.mark.slow
def test_prove_command_reports_verdict_and_strengthening_of_the_next_hop_invariant():
    process = subprocess.run(
        [
            sys.executable,
            "-m",
            "roamcheck",
            "prove",
            "mft-pubsub-r",
            "mft-pubsub",
            "--property",
            "arrow",
            "--json",
            "-",
        ],
        capture_output=True,
        text=True,
        check=False,
    )
    assert process.returncode == 3, process.stderr  # no proof of it applies to mft-pubsub
    proved, skipped = map(json.loads, process.stdout.splitlines())
    assert (proved["verdict"], proved["strengthening"]) == (
        "proved",
        list(arrow_links.STRENGTHENING),
    )
    exercised = proved["unbounded"]["refinement"]["exercised"]
    assert min(exercised["receive request"], exercised["change f"]) > 0
    steps = proved["unbounded"]["single_steps"]
    assert (steps["passed"], steps["neighbours"]) == (True, 34)
    assert steps["paths"] > 85_000
    assert (skipped["verdict"], skipped["why"]) == (
        "not-applicable",
        "it is an invariant of mft-pubsub-r, not of mft-pubsub",
    )
