"""One build of a model on live objects: all that a search needs in order to execute runs."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from random import Random
from typing import TypeVar

from roamcheck.checker.core.live.observer import CYCLE_KINDS
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.explorer.sampler import EXCEPTION, RunLedger
from roamcheck.model.interface import Property

from .executor import SamplingExecutor
from .observer import ProgramObserver

T = TypeVar("T")
MakeObserver = Callable[[SamplingExecutor, Sequence[Property]], ProgramObserver]


class OwnRandom(Random):
    """Keeps the methods that a program's step replaces with ones that must inspect the stack."""

    random = Random.random
    getrandbits = Random.getrandbits


class LiveModel:
    """The executor for the builder's latest model, and an observer of what `ledger` still seeks."""

    def __init__(
        self,
        builder: NetworkBuilder,
        ledger: RunLedger,
        make_observer: MakeObserver = ProgramObserver,
        trusts_properties: bool = True,
    ) -> None:
        """Without `trusts_properties`, a node is built anew once a property has seen it."""
        self.builder = builder
        self.ledger = ledger
        self.make_observer = make_observer
        self.executor = builder.make_executor(SamplingExecutor, OwnRandom(0), trusts_properties)
        self.properties = {prop.name: prop for prop in ledger.model.properties}
        self.renew_observer()

    def renew_observer(self) -> None:
        """Stop evaluating the properties that have a trace by now."""
        self.observer = self.make_observer(self.executor, self.ledger.pending_properties())
        # Once `no_exception` has a trace, runs avoid the steps that raise instead of ending there.
        self.observer.seeks_errors = EXCEPTION in self.ledger.pending

    def liveness(self) -> list[Property]:
        """Return the liveness properties that have no trace."""
        return [prop for prop in self.ledger.pending_properties() if prop.kind in CYCLE_KINDS]

    def guarded(self, execute: Callable[..., T], *arguments: object) -> T:
        """Call a function that takes steps. It must start its run afresh, and may be called twice.

        The guards repeat it if it has changed a global that the programs still shared. Garbage
        collections are held back, since their finalizers would change a live program.
        """
        guards = self.executor.objects.classes.guards
        with self.builder.system.runtime.stepping():
            return guards.live_run(partial(execute, *arguments))
