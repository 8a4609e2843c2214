"""Let a publish/subscribe protocol opt out of `no_loss`, `no_duplicate` or `in_order`.

A property that the protocol does not promise is checked only if the user asks for it.
"""

from __future__ import annotations

from collections.abc import Set
from types import FunctionType, SimpleNamespace
from typing import Any

from roamcheck.model.property_flags import on_request
from roamcheck.nodes.errors import ModelError

from . import judge

PROMISES = "no_loss", "no_duplicate", "in_order"


def marked_copy(name: str) -> FunctionType:
    """Return a copy of a property in `judge.py`, marked to be checked only on request.

    Marking the original would affect all models.
    """
    original = getattr(judge, name)
    copy = FunctionType(original.__code__, original.__globals__)
    copy.__annotations__ = original.__annotations__
    copy.__module__ = __name__
    copy.__qualname__ = f"UNPROMISED.{name}"  # where pickle finds it
    return on_request(copy)


UNPROMISED = SimpleNamespace(**{name: marked_copy(name) for name in PROMISES})


def optional_properties(promises: object) -> list[Any]:
    """Return the properties `no_loss`, `no_duplicate` and `in_order`.

    The argument names the properties to check by default. The rest are marked to be checked only on
    request. Raises ModelError if the argument names anything else.
    """
    names = promises.split("+") if isinstance(promises, str) else promises
    if not isinstance(names, list | tuple | Set) or any(name not in PROMISES for name in names):
        raise ModelError(
            f"promises must list any of {', '.join(PROMISES)} (the other properties always apply),"
            f" got {promises!r}"
        )
    return [getattr(judge if name in names else UNPROMISED, name) for name in PROMISES]
