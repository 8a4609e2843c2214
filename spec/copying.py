"""`replace`: as in `dataclasses`, but several times as fast for the classes marked `copied_often`.

The standard function inspects the fields on every call, which took a third of a handler's time.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

__all__ = ["copied_often", "replace"]

T = TypeVar("T")
COPIERS: dict[type, Callable[..., Any]] = {}


def copied_often(cls: type[T]) -> type[T]:
    """Compile `replace` for a dataclass with slots, and without a `__post_init__`."""
    names = [field.name for field in dataclasses.fields(cls)]  # type: ignore[arg-type]
    lines = [
        f"def replace(old, /, *, {', '.join(f'{name}=...' for name in names)}):",
        "new = allocate(cls)",
        *(f"set_{name}(new, old.{name} if {name} is ... else {name})" for name in names),
        "return new",
    ]
    # A slot's own setter also works on a frozen class.
    scope = {f"set_{name}": getattr(cls, name).__set__ for name in names}
    scope |= {"allocate": object.__new__, "cls": cls, "__name__": __name__, "__file__": __file__}
    exec("\n ".join(lines), scope)
    COPIERS[cls] = scope["replace"]
    return cls


if TYPE_CHECKING:  # which then checks the names and types of the fields
    from dataclasses import replace
else:

    def replace(value, /, **changes):
        return COPIERS.get(type(value), dataclasses.replace)(value, **changes)
