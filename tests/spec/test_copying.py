"""The fast `replace` does what the standard one does."""

import dataclasses

import pytest

from roamcheck.spec.copying import replace
from roamcheck.spec.repaired.state import ArrowBroker

BROKER = ArrowBroker("b1", ("b2",), (), (), directions=(("s1", "b2"),))


def test_a_copy_is_a_frozen_instance_of_the_same_class():
    copy = replace(BROKER, neighbours=(), came=(("s1", 2),))
    assert type(copy) is ArrowBroker
    assert copy == dataclasses.replace(BROKER, neighbours=(), came=(("s1", 2),))
    assert BROKER.neighbours == ("b2",)
    with pytest.raises(dataclasses.FrozenInstanceError):
        copy.me = "b2"


@pytest.mark.parametrize("name", ["neighbors", "direction", "__class__"])
def test_a_name_that_is_no_field_is_refused(name):
    with pytest.raises(TypeError, match=name):
        replace(BROKER, **{name: ()})
