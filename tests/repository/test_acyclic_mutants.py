"""A sample of `benchmarks/acyclic_mutants.py`."""

import pytest
from acyclic_mutants import PASSES, draw, hunt_of, proof_of

# The first of each protocol, in the benchmark's order, in which the hunt finds a loop.
LOOPING = [2, 4, 5, 11]
HARMLESS = 6  # a sink of the tree claims to be one hop away


@pytest.fixture(scope="module")
def mutants():
    return draw(200, seed=0)


@pytest.mark.parametrize("number", LOOPING)
def test_a_mutant_with_a_loop_is_not_proved(number, mutants, tmp_path):
    target = mutants[number].write(tmp_path / "mutant.py")
    assert hunt_of(target) == "loop"
    assert proof_of(target) not in PASSES


def test_a_harmless_mutant_is_proved(mutants, tmp_path):
    assert proof_of(mutants[HARMLESS].write(tmp_path / "mutant.py")) == "proved"
