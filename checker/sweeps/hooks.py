"""Declare the hook for `sweep --deviations`, which the support for asyncio programs implements.

That option runs a program under schedules that differ from its default one.
"""

from __future__ import annotations

from collections.abc import Callable

from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.runtime import Hooks
lazy from roamcheck.checker.core.system import System

lazy from .runners.answers import SweptSearch
lazy from .stores.store import Store


class SweepHooks(Hooks):
    def swept_deviations(self) -> Callable[[Store, Callable[[], System]], SweptSearch]:
        """Return a function that builds the search from a store and a loader of the model.

        This default raises UsageError.
        """
        raise UsageError("--deviations needs a network with a Program; leave the option out")
