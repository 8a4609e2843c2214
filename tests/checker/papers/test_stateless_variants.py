"""A variant's properties share one round of guards only if they cannot keep state."""

from typing import NamedTuple

import pytest

from roamcheck import variant
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.spec.state import Broker


class Row(NamedTuple):
    count: int = 0


class Sharing(NamedTuple):
    items: list = []  # noqa: RUF012


def reads_a_row(i: Broker):
    return Row().count == 0


def names_the_defaults(i: Broker):
    return Row._field_defaults["count"] == 0


def reflects(i: Broker):
    return getattr(Row, "_field" + "_defaults")["count"] == 0


def has_a_mutable_default(i: Broker):
    return not Sharing().items


@pytest.mark.parametrize("test", [reads_a_row, names_the_defaults, reflects, has_a_mutable_default])
def test_a_named_tuple_is_state_only_if_the_code_can_change_it(test):
    protocol = variant("mft-pubsub-r", always=[test])
    hunter = Hunter(load_hunt(protocol=protocol, brokers="2").hunt)
    assert not hunter.run(0).failures
    assert hunter.layout.algorithms.is_stateless() == (test is reads_a_row)
