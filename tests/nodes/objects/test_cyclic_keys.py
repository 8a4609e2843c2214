"""Keys of global tables get names in polynomial time, however they refer to each other."""

from itertools import pairwise

import pytest

from roamcheck.nodes.objects.definitions import reachable
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.values import identity
from roamcheck.nodes.values.identity import canonical, canonical_key


class Kind:
    def __init__(self, name):
        self.name = name
        self.others = []


def clique(kinds):
    for kind in kinds:
        kind.others += kinds


def diamonds(kinds):
    for kind, following in pairwise(kinds):
        kind.others += [following, following]


def chain(kinds):
    for kind, following in pairwise(kinds):
        kind.others.append(following)


def linked(link, size):
    kinds = [Kind(number) for number in range(size)]
    link(kinds)
    return kinds


@pytest.mark.parametrize("link", [clique, diamonds, chain])
def test_a_key_with_few_paths_keeps_the_name_that_stored_digests_have(link):
    key = linked(link, 5)[0]
    assert canonical_key(key) == canonical(key)


@pytest.mark.parametrize("link", [clique, diamonds])
def test_each_entry_of_a_table_with_cyclic_keys_is_named(link, monkeypatch):
    monkeypatch.setattr(identity, "MAX_REVISITS", 100)

    def names():
        table = {(kind, "codec"): [] for kind in linked(link, 40)}
        references = References()
        references.add_constant("TABLE", table)
        paths = {id(item): path for path, item in reachable(table)}
        return [(paths[id(value)], references.constants[id(value)]) for value in table.values()]

    assert len({*names()}) == 40
    assert names() == names()


def test_a_key_may_lead_deeper_than_the_stack():
    first, second, *_ = linked(chain, 3_000)
    assert canonical_key(first) != canonical_key(second)
