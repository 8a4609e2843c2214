"""A move that `at_most` keeps out of reach is a note. One that can never happen is a doubt."""

from itertools import permutations

import pytest

from roamcheck import Crash, Heal, LinkDown, LinkUp, Network, Node, Partition, Restart, Walk, check

MASTS = ["west", "middle", "east"]
WALKS = [Walk("phone", a, b) for a, b in permutations(MASTS, 2)]
FLAP = [LinkDown("phone", "west"), LinkUp("phone", "west")]


def checked(may, at_most=1):
    nodes = {name: Node() for name in ("phone", *MASTS)}
    return check(Network(nodes, links=[("phone", "west")], may=may, at_most=at_most))


@pytest.mark.parametrize(
    "may",
    [WALKS, FLAP, [Crash, Restart], [Partition("phone", "west"), Heal()]],
    ids=["walks", "flap", "bare restart", "heal"],
)
def test_move_that_needs_more_moves_than_at_most_is_a_note(may):
    result = checked(may)
    assert result.ok
    assert {each.code for each in result.warnings} == {"unreached-move"}
    assert not checked(may, at_most=2).warnings


@pytest.mark.parametrize(
    ("may", "at_most"),
    [
        ([Walk("phone", "west", "middle"), Walk("phone", "east", "west")], 1),
        ([Crash("west"), Restart("east")], 1),
        ([*FLAP, lambda phone: "never"], 1),
        (FLAP, 0),
    ],
    ids=["wrong mast", "wrong node", "function", "no move at all"],
)
def test_move_that_no_bound_would_allow_is_a_doubt(may, at_most):
    result = checked(may, at_most)
    assert result.is_refused
    assert {each.code for each in result.doubts} - {"idle-network"} == {"unused-move"}
