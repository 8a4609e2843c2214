"""Known faults of the published protocols, first found by an independent exploration.

If a fault disappears or its counterexample gets longer, the model or the search is broken.
"""

from __future__ import annotations

import pytest

WITH_QUEUES = ("phoenix", "modular", "mft-pubsub", "mft-pubsub-2023")
WITH_NAMES = ("phoenix-2016", "modular-2016", *WITH_QUEUES)
FAULTS = [  # scenario, protocols, readings, property, maximum counterexample length
    ("broker-migration-far", ("mft-pubsub",), ("printed",), "no-routing-loop", 8),
    ("child-above-parent", ("mft-pubsub",), ("printed",), "no-routing-loop", 4),
    ("client-then-broker", ("mft-pubsub",), ("printed",), "no-routing-loop", 11),
    ("client-there-and-back", ("mft-pubsub",), ("printed",), "routing-converged", 8),
    ("overlap-queue", WITH_QUEUES, ("printed",), "no-duplicate", 9),
    (
        "broker-moves-under-shared-filter",
        ("mft-pubsub",),
        ("printed", "amended"),
        "no-duplicate",
        9,
    ),
    ("loss-silent-control", WITH_NAMES, ("printed", "amended"), "routing-converged", 2),
    ("loss-silent-control", WITH_NAMES, ("printed", "amended"), "no-routing-loop", 7),
]
CASES = [
    (scenario, protocol, readings, prop, limit)
    for scenario, ps, rs, prop, limit in FAULTS
    for protocol in ps
    for readings in rs
]


@pytest.mark.parametrize(("scenario", "protocol", "readings", "prop", "limit"), CASES)
def test_known_protocol_bug_is_found_within_its_recorded_trace_length(
    roamcheck, scenario, protocol, readings, prop, limit
):
    roamcheck(scenario, protocol=protocol, readings=readings, world="ideal").violated(
        prop, within=limit
    )


@pytest.mark.roamcheck("child-above-parent", violated="eventual-quiescence")
def test_broker_migrating_below_its_former_child_causes_a_livelock(roamcheck_answer):
    assert roamcheck_answer.counterexample("eventual-quiescence").loop is not None


@pytest.mark.parametrize(
    "scenario",
    [
        "broker-migration-far",
        "child-above-parent",
        "client-then-broker",
        "client-there-and-back",
        "overlap-queue",
    ],
)
def test_amended_pseudocode_fixes_known_protocol_bugs(roamcheck, scenario):
    roamcheck(scenario, readings="amended").holds().holds("publisher-order")
