"""The check of small networks kills the mutants that need many moves, but few at once."""

import pytest

import roamcheck
from roamcheck.checker.papers.mutants import MUTANTS

SCOPES = {  # a scope of two brokers that shows each mutant
    "mftr-1-l20-forgets-unnumbered": {"pending": 2},
    "mftr-3-l49-clears-queue": {"pending": 3},
    "mftr-3-l52-only-uns": {"pending": 2, "filters": 2},
    "mftr-3-l61-clears-queue": {"concurrent_moves": 2},
}


@pytest.mark.parametrize("name", SCOPES)
def test_two_brokers_violate_the_same_property_as_the_mutants_scenario(name):
    result = roamcheck.check(
        protocol="mft-pubsub-r", mutant=name, brokers=2, first=True, **SCOPES[name]
    )
    assert result[MUTANTS[name].killed_by.property].status == "violated"
