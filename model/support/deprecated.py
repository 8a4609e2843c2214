"""Names and keywords with which release 0.1 built transition systems by hand.

`roamcheck.app.testing.deprecated_models` converts such a model to today's step interface.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from functools import wraps
from operator import attrgetter
from typing import Any, TypeVar

from roamcheck.nodes.support.records import record

Class = TypeVar("Class", bound=type)


@record(frozen=True, slots=True)
class Effect:
    """A step's result: new values for the slots that it reads, and messages to append."""

    values: tuple[Hashable, ...]
    appended: tuple[tuple[int, tuple[Hashable, ...]], ...] = ()


@record(frozen=True, slots=True)
class SelectedFootprint:
    """The footprint of a step that was declared with `selector` and `select`."""

    selector: int
    select: Callable[[Hashable], Any]


def former_keywords(*hints: str, **renamed: str) -> Callable[[Class], Class]:
    """Let a class accept former names: `renamed` fields, and `hints` that affect only speed.

    `renamed` maps each old keyword to its field, and the old name stays readable as a property.
    Keywords in `hints` are ignored. The pair `selector` and `select` becomes the old keyword
    `fixed`, a footprint.
    """

    def decorate(cls: Class) -> Class:
        init = cls.__init__  # type: ignore[misc]
        former = {"selector", *hints, *renamed}

        @wraps(init)
        def translate(self: object, *args: Any, **keywords: Any) -> None:
            if former.isdisjoint(keywords):
                init(self, *args, **keywords)
                return
            if "selector" in keywords and "select" in keywords:
                keywords["fixed"] = SelectedFootprint(
                    keywords.pop("selector"), keywords.pop("select")
                )
            current = {k: v for k, v in keywords.items() if k not in hints and k not in renamed}
            # `dataclasses.replace` passes both names; the former one holds the caller's value.
            current |= {renamed[k]: v for k, v in keywords.items() if k in renamed}
            init(self, *args, **current)

        cls.__init__ = translate  # type: ignore[misc]
        for old, new in renamed.items():
            setattr(cls, old, property(attrgetter(new)))
        return cls

    return decorate
