"""Check that a message names only brokers, filters and events that the scenario declares.

A field's type annotation, such as `BrokerId`, says which kind of name it must hold.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import fields, is_dataclass
from functools import cache
from typing import Any, NewType, get_args, get_origin, get_type_hints

Test = Callable[[Any], bool]


class IdentifierCheck:
    """A test that each identifier in a record is among the `names` allowed for its type."""

    def __init__(self, names: Mapping[Any, frozenset[str]]) -> None:
        self.names = names  # the allowed identifiers of each type, such as BrokerId
        self.tests: dict[type, list[tuple[str, Test]]] = {}  # (field, test) pairs of each class

    def accepts(self, value: Any) -> bool:
        tests = self.tests.get(type(value))
        if tests is None:
            tests = self.tests[type(value)] = self.field_tests(type(value))
        for field, test in tests:  # noqa: SIM110 (a generator would double the time)
            if not test(getattr(value, field)):
                return False
        return True

    def field_tests(self, kind: Any) -> list[tuple[str, Test]]:
        if not is_dataclass(kind) and not hasattr(kind, "_fields"):
            return []
        hints = field_hints(kind)
        return [(field, self.test(hint)) for field, hint in hints if hint not in (int, bool)]

    def test(self, hint: Any) -> Test:
        members = (hint,) if isinstance(hint, NewType) else get_args(hint)
        if get_origin(hint) is tuple and members[-1:] != (...,):  # one hint for each position
            tests = [*map(self.test, members)]
            return lambda items: all(test(item) for test, item in zip(tests, items, strict=False))
        if get_origin(hint) in (tuple, frozenset):
            test_item = self.test(members[0])
            return lambda items: all(map(test_item, items))
        if members and all(
            isinstance(member, NewType) and member in self.names for member in members
        ):
            return frozenset().union(*(self.names[member] for member in members)).__contains__
        return self.accepts


@cache
def field_hints(record_type: Any) -> tuple[tuple[str, Any], ...]:
    """Return the (name, annotation) pair of each field."""
    hints = get_type_hints(record_type)
    names = [field.name for field in fields(record_type)] if is_dataclass(record_type) else hints
    return tuple((name, hints[name]) for name in names)
