"""Undo the changes of a function that a program has given to an executor, so it can run again.

Such a job is aborted at a blocking `connect`, and later rerun from its start (see `jobs.py`). A
*savepoint* records objects before the job, and restores them in place. Some C objects, such as
iterators, cannot be restored, but do show in the program's frozen state. So the caller must check
afterwards that the frozen state is as before.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextvars import Context
from functools import partial
from itertools import chain
from operator import is_
from types import BuiltinMethodType, FunctionType
from typing import Any, override
from weakref import ProxyTypes, ReferenceType

from roamcheck.model.classes.savepoint import Savepoint
from roamcheck.model.runtime.containers import CONTAINERS, content_of, refill
from roamcheck.nodes.class_node import Effects
from roamcheck.nodes.support.inspection import is_a

from .discarded import COPIES
from .precision import Precision


class SparingSavepoint(Savepoint):
    """A savepoint that refills a container only if its members have changed.

    Some objects are shared with other programs, and refilling a set may change its order.
    """

    @override
    def skips(self, value: object) -> bool:
        # Skip weak proxies: even `isinstance` raises if the target has been freed.
        return type(value) in ProxyTypes or super().skips(value)

    @override
    def save_content(self, value: Any) -> Iterator[Any]:
        """Yield a container's members, and arrange to refill it only if they have changed."""
        if not is_a(value, CONTAINERS):
            yield from super().save_content(value)
            return
        content = content_of(value)
        before = members(value)

        def undo() -> None:
            now = members(value)
            if len(now) != len(before) or not all(map(is_, now, before)):
                refill(value, content)

        self.undo.append(undo)
        yield from before


class ProgramSavepoint(SparingSavepoint):
    """A savepoint of all that a job can reach: the running program's data, globals, loop and notes.

    The loop's tasks need no restoring, since none of them runs during the job.
    """

    def __init__(self, effects: Any) -> None:
        self.globals = effects.references.globals
        # Swapping the program's globals out stores them in its loop and in `COPIES`, where the
        # savepoint finds them.
        with self.globals.applied(None):
            super().__init__((effects.node, COPIES.hold(effects.node).globals, effects.sends))

    @override
    def skips(self, value: object) -> bool:
        """Return whether to leave `value` unsaved. The checker's own findings must survive an
        undo.
        """
        return super().skips(value) or is_a(value, Precision | Effects)

    @override
    def save(self, value: Any) -> Iterator[Any]:
        """Yield an object's parts, including those inside wrappers such as `partial` and `Context`.

        Such wrappers carry a job's function and arguments.
        """
        yield from super().save(value)
        if is_a(value, partial | BuiltinMethodType):
            yield from gc.get_referents(value)
        elif is_a(value, FunctionType):
            yield from (value.__defaults__, value.__kwdefaults__)
        elif is_a(value, Context):
            yield from value.values()
        elif is_a(value, ReferenceType):
            yield ReferenceType.__call__(value)

    @override
    def roll_back(self) -> None:
        with self.globals.applied(None):
            super().roll_back()


def members(container: Any) -> list[object]:
    """Return the items, or a dict's keys and values."""
    content: Any = content_of(container)
    return [*chain.from_iterable(content)] if isinstance(container, dict) else [*content]
