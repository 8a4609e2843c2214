"""TR19 Algorithm 5: the BMIG, route changes and replays when b1 migrates from b2 to b5."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from roamcheck.spec.algorithms import alg5_migrate as alg5
from roamcheck.spec.messages import INFINITE, Bmig, Rep, Stamped, Timestamp
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.rules import Reaction, Rules
from roamcheck.spec.state import Broker, Send
from support.broker_tables import entries

RULES = Rules(PRINTED)
KNOWN = (
    ("s1", Timestamp(1, 1)),
    ("s2", Timestamp(2, 5)),
    ("s3", Timestamp(3, 2)),
    ("s4", Timestamp(1, 9)),
    ("s5", Timestamp(4, 3)),
)
B = Broker("b1", ("b3", "b4", "b5"), ("s1",), ("p1",), timestamps=KNOWN)
S1, S2, S3, S4, S5 = (Stamped(s, *stamp) for s, stamp in KNOWN)


@pytest.mark.parametrize(
    ("table", "children", "others", "after"),
    [
        pytest.param("f1 b2 s2", (), (S2,), "f1 b5 s2", id="through b_o: in O and rerouted"),
        pytest.param(
            "f1 b3 s3",
            (S3,),
            (),
            "f1 b3 s3",
            id="through another neighbour: in C",
        ),
        pytest.param("f1 s1 s1", (S1,), (), "f1 s1 s1", id="attached here: in C"),
        pytest.param("f1 b5 s5", (S5,), (), "f1 b5 s5", id="reached through b_n: in C, as printed"),
        pytest.param(
            "f1 b7 s4",
            (S4,),
            (),
            "f1 b7 s4",
            id="next hop is down: in C, as printed",
        ),
        pytest.param(
            "f1 b2 s2, f2 b2 s2, f1 s1 s1, f2 s1 s1",
            (S1,),
            (S2,),
            "f1 b5 s2, f2 b5 s2, f1 s1 s1, f2 s1 s1",
            id="listed once",
        ),
        pytest.param(
            "f1 b2 s4, f1 b2 s2, f1 b3 s5, f1 b3 s3",
            (S3, S5),
            (S2, S4),
            "f1 b5 s4, f1 b5 s2, f1 b3 s5, f1 b3 s3",
            id="lists are sorted",
        ),
        pytest.param(
            "f1 b2 s2, f2 b3 s2",
            (S2,),
            (S2,),
            "f1 b5 s2, f2 b5 s2",
            id="two next hops: in both lists",
        ),
        pytest.param(
            "f1 b2 s9",
            (),
            (Stamped("s9", 0, INFINITE),),
            "f1 b5 s9",
            id="a subscriber without a timestamp is announced with (0, ∞)",
        ),
        pytest.param(
            "",
            (),
            (),
            "",
            id="subscribers without entries are omitted",
        ),
    ],
)
@pytest.mark.parametrize("old_link", ["down", "up"])
def test_migrating_broker_partitions_subscribers_into_its_subtree_and_others(
    table: str, children: Any, others: Any, after: str, old_link: str
) -> None:
    """Pseudocode lines 1–10."""
    i = replace(
        B,
        neighbours=("b2", *B.neighbours) if old_link == "up" else B.neighbours,
        routing=entries(table),
    )
    expected = Reaction(
        replace(i, routing=entries(after)), (Send("b5", Bmig(children, others, 0)),)
    )
    assert alg5.migrate(i, "b2", "b5", RULES) == expected


def test_root_broker_joining_another_tree_lists_all_subscribers_as_its_own() -> None:
    i = replace(B, routing=entries("f1 s1 s1, f1 b2 s2, f1 b3 s3"))
    assert alg5.migrate(i, None, "b5", RULES) == Reaction(
        i, (Send("b5", Bmig((S1, S2, S3), (), 0)),)
    )


def test_migrating_broker_replays_queues_only_for_subscribers_outside_its_subtree() -> None:
    """Pseudocode lines 11 and 12."""
    i = replace(
        B,
        routing=entries("f1 b2 s2, f1 b2 s4, f1 b3 s3"),
        queues=(("s2", ("e2", "e1")), ("s3", ("e3",)), ("s4", ("e4",)), ("s9", ("e9",))),
    )
    sends = (Bmig((S3,), (S2, S4), 0), Rep("e2", "s2"), Rep("e1", "s2"), Rep("e4", "s4"))
    after = replace(
        i,
        routing=entries("f1 b5 s2, f1 b5 s4, f1 b3 s3"),
        queues=(("s3", ("e3",)), ("s9", ("e9",))),
    )
    assert alg5.migrate(i, "b2", "b5", RULES) == Reaction(
        after, tuple(Send("b5", m) for m in sends)
    )
