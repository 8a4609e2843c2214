"""The record of accesses, whose version tells a reduced search that it must look again."""

from types import SimpleNamespace

from roamcheck.checker.engines.memoized.partial_order.stubborn import StubbornSets
from support.toys import digraph


def test_the_version_rises_when_a_predicate_reads_a_new_slot():
    sets = StubbornSets(digraph([]), values=[0], predicates=())
    for has_learned, version in (True, 1), (False, 1), (True, 2):
        sets.visibility = SimpleNamespace(learn_reads=lambda _, result=has_learned: result)
        sets.record((0,), {})
        assert sets.version == version
