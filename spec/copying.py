"""A faster `dataclasses.replace`, for the states that the protocols' handlers copy often.

The standard function inspects the fields on every call, which took a third of a handler's time. So
the decorator `copied_often` generates a copying function for its class.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

__all__ = ["copied_often", "replace"]

T = TypeVar("T")
COPIERS: dict[type, Callable[..., Any]] = {}


def copied_often(cls: type[T]) -> type[T]:
    """Generate a fast `replace` for `cls`, a dataclass with slots and without `__post_init__`."""
    names = [field.name for field in dataclasses.fields(cls)]  # type: ignore[arg-type]
    lines = [
        f"def replace(old, /, *, {', '.join(f'{name}=...' for name in names)}):",
        "new = allocate(cls)",
        *(f"set_{name}(new, old.{name} if {name} is ... else {name})" for name in names),
        "return new",
    ]
    # Assign through the descriptors of `__slots__`, which work even on a frozen class.
    scope = {f"set_{name}": getattr(cls, name).__set__ for name in names}
    scope |= {"allocate": object.__new__, "cls": cls, "__name__": __name__, "__file__": __file__}
    exec("\n ".join(lines), scope)
    COPIERS[cls] = scope["replace"]
    return cls


if TYPE_CHECKING:  # mypy checks field names and types only for the standard function
    from dataclasses import replace
else:

    def replace(value, /, **changes):
        return COPIERS.get(type(value), dataclasses.replace)(value, **changes)
