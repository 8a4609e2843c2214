"""Set up what a search needs to run asyncio programs: an executor and an observer of properties.

The executor takes steps on live objects. Both parts serve one build of the model, and are made anew
when the model is rebuilt.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from random import Random

from roamcheck.checker.core.live.observer import CYCLE_KINDS
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.executions.paths import EXCEPTION
from roamcheck.checker.hunts.sampling.sampler import RunLedger
from roamcheck.model.interface import Property

from .executor import SamplingExecutor
from .observer import ProgramObserver

MakeObserver = Callable[[SamplingExecutor, Sequence[Property]], ProgramObserver]


class OwnRandom(Random):
    """A `Random` that keeps the original methods, which are patched during a program's step.

    The patched methods must inspect the stack.
    """

    random = Random.random
    getrandbits = Random.getrandbits


class LiveModel:
    """The executor of the latest model, and an observer of the properties still being checked."""

    def __init__(
        self,
        builder: NetworkBuilder,
        ledger: RunLedger,
        make_observer: MakeObserver = ProgramObserver,
        trusts_properties: bool = True,
    ) -> None:
        """Make the executor and the observer.

        Without `trusts_properties`, a node is built anew after a property has seen it.
        """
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

    def guarded[T](self, execute: Callable[..., T], *arguments: object) -> T:
        """Return `execute(*arguments)`, called under the guards that keep programs isolated.

        `execute` must start a new run: it is called again if it changes a global that the programs
        still share. Garbage collection is held back, since finalizers would change a live program.
        """
        guards = self.executor.objects.classes.guards
        with self.builder.system.runtime.stepping():
            return guards.live_run(partial(execute, *arguments))
