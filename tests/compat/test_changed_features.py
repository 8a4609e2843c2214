"""The reader of old traces names each changed feature as the simulation of programs does."""

from roamcheck.checker.stored.network_settings import CHANGED_FEATURES
from roamcheck.nodes.learned import COMPARED_DRAWS, MIDDLE_VALUES
from roamcheck.programs.runtime import fidelity


def test_each_feature_with_two_simulations_is_listed():
    settings = [value for value in vars(fidelity).values() if type(value) is tuple]
    assert {("", name) for name in CHANGED_FEATURES} == {*settings, COMPARED_DRAWS, MIDDLE_VALUES}
