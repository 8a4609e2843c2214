"""Keys whose hash changes, in the user's code or while a copy is being built.

Whether a dict still finds such a key depends on the slot that the new hash leads to, so each test
tries enough hashes to reach every slot.
"""

from collections import Counter, OrderedDict, defaultdict
from functools import partial

import pytest

from roamcheck import ModelError
from roamcheck.nodes.objects.freezing import UnsupportedState, freeze
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.objects.thawing import thaw
from support.class_nodes import Program, is_violated

HASHES = range(1, 65)
KEY_CLASS = (
    "class Key:\n"
    "    def __init__(self, *parts): self.table = None; self.parts = frozenset(parts)\n"
    "    def __hash__(self): return hash(self.parts)"
)


class Key:
    def __init__(self, value):
        self.table = None  # comes first, so thawing fills the table before it sets `value`
        self.value = value

    def __hash__(self):
        return hash(frozenset(self.value) if isinstance(self.value, set) else self.value)


class Hidden(dict):
    def __iter__(self):
        raise AssertionError("a subclass's own iteration must not be used")


MUTABLE = [dict, partial(defaultdict, int), Counter, OrderedDict, Hidden, set]


def copy(value):
    references = References()
    frozen = freeze(value, references)
    thawed = thaw(frozen.form, references)
    assert freeze(thawed, references) == frozen
    return thawed


@pytest.mark.parametrize("kind", [*MUTABLE, frozenset])
def test_changed_key_is_refused_whatever_its_new_hash(kind):
    key = Key(0)
    table = kind({key: 1, int: 2, "a": 3})
    assert freeze(table, References()).is_thawable
    for key.value in HASHES:
        with pytest.raises(UnsupportedState, match="hash has changed"):
            freeze(table, References())


@pytest.mark.parametrize("kind", MUTABLE)
def test_key_in_a_cycle_is_found_after_the_copied_table_grows(kind):
    for number in HASHES:
        key = Key(frozenset({Key(number)}))
        key.table = kind({key: 1})
        key = copy(key)
        key.table.update(dict.fromkeys(range(100), 1))
        assert key in key.table


def test_key_may_take_its_hash_from_another_table_in_the_cycle():
    for number in HASHES:
        inner = Key(frozenset({Key(number)}))
        outer = Key({inner})
        inner.table = outer
        outer.table = {outer}
        inner = copy(inner)
        assert inner in inner.table.value
        assert inner.table in inner.table.table


@pytest.mark.parametrize("table", ["Counter()", "defaultdict(int)", "OrderedDict()"])
def test_check_does_not_repair_a_changed_key(table, tmp_path):
    program = Program(
        f"self.k = Key(); self.x = {table}; self.x[self.k] = 1",
        "self.k.id = 8\nif self.n == 2: self.x.update(dict.fromkeys(range(100, 120), 1))",
        "assert self.k in self.x",
        module="class Key:\n    id = 0\n    def __hash__(self): return self.id",
    )
    with pytest.raises(ModelError, match=r"hash has changed.*: remove the key"):
        program.check(tmp_path)


def test_frozenset_that_cannot_be_thawed_is_rebuilt_by_replay(tmp_path):
    program = Program(
        "self.k = Key(Key(1)); self.k.table = frozenset({self.k})",
        "assert self.k in self.k.table",
        module=KEY_CLASS,
    )
    assert not is_violated(program.check(tmp_path))
