"""`record` gives the class that `dataclass` gives."""

from __future__ import annotations

import copy
import inspect
import pickle
from dataclasses import FrozenInstanceError, asdict, dataclass, field, fields, replace
from itertools import product

import pytest

from roamcheck.nodes.support.records import record

NAMES = ("frozen", "slots", "eq", "kw_only")
OPTIONS = [dict(zip(NAMES, flags, strict=True)) for flags in product((False, True), repeat=4)]


def sample(decorator, options):
    @decorator(**options)
    class Sample:
        """Has every kind of field."""

        required: int
        plain: int = 2
        made: tuple = field(default_factory=lambda: (3,))
        hidden: int = field(default=4, repr=False, compare=False)
        named: int = field(default=5, kw_only=True)
        constant: int = field(default=6, init=False)
        empty: tuple = field(default_factory=tuple, init=False)
        derived: int = field(init=False)

        def __post_init__(self):
            object.__setattr__(self, "derived", self.required + 1)

    return Sample


def outcome(call):
    try:
        return call()
    except (TypeError, FrozenInstanceError) as error:
        return type(error), str(error)


def behaviour(cls, options):
    value = cls(required=1)
    child = dataclass(**options)(type("Child", (cls,), {}))
    parameters = inspect.signature(cls).parameters.values()
    return [
        [(p.name, p.kind, p.annotation, p.name == "made" or p.default) for p in parameters],
        [member.name for member in fields(cls)],
        repr(cls.__dataclass_params__),
        cls.__match_args__,
        repr(value),
        asdict(replace(value, made=(), named=7)),
        asdict(copy.deepcopy(value)),
        asdict(child(required=3)),
        value.__reduce_ex__(4)[2],
        [value == other for other in (replace(value, hidden=0), replace(value, plain=0), 1)],
        value == child(required=1),
        outcome(lambda: hash(value) == hash(replace(value, hidden=0))),
        outcome(cls),
        outcome(lambda: setattr(value, "plain", 9)),
        outcome(lambda: delattr(value, "plain")),
        outcome(lambda: dataclass(frozen=not options["frozen"])(type("Other", (cls,), {}))),
    ]


@pytest.mark.parametrize("options", OPTIONS, ids=str)
def test_a_record_behaves_as_a_dataclass_does(options):
    ours, standard = (behaviour(sample(each, options), options) for each in (record, dataclass))
    assert ours == standard


@record(frozen=True, slots=True)
class Named:
    name: str

    def __repr__(self):
        return self.name

    def __eq__(self, other):
        return self.name.lower() == other.name.lower()


def test_a_record_keeps_its_own_methods_and_can_be_pickled():
    restored = pickle.loads(pickle.dumps(Named("a")))
    assert (repr(restored), restored, hash(restored)) == ("a", Named("A"), hash(("a",)))


@record(frozen=True, slots=True)
class Numbered(Named):
    number: int = 0


def test_a_record_may_extend_a_frozen_one():
    assert pickle.loads(pickle.dumps(Numbered("a", 1))) == Numbered("a", 1) != Numbered("a")
    with pytest.raises(FrozenInstanceError):
        Numbered("a").number = 1
