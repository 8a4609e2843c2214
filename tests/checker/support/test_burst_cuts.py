"""A burst is cut to the length that its failure needs, in few tries."""

import pytest

from roamcheck.checker.support.halving import blocks, distinct_blocks


@pytest.mark.parametrize("limit", [16, 100, 256])
def test_only_the_needed_part_of_a_burst_remains(limit):
    moves = [*enumerate("e" * 40 + "L" + "e" * (limit + 23) + "x" + "R")]
    tries = 0
    for block in distinct_blocks(lambda: moves, lambda move: move[1]):
        tries += 1
        kept = [move for move in moves if move not in block]
        _, _, away = "".join(kind for _, kind in kept).partition("L")
        if away.endswith("R") and away.count("e") >= limit:
            moves[:] = kept
    assert "".join(kind for _, kind in moves) == "L" + "e" * limit + "R"
    assert tries < 60


def test_without_a_burst_every_cut_is_tried():
    moves = "ab" * 5
    assert [*distinct_blocks(lambda: moves, str)] == [*blocks(lambda: moves)]
