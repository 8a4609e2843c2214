"""All that the checker's core learns about programs."""

from __future__ import annotations

from collections.abc import Container, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import cache
from typing import TYPE_CHECKING, Any, TypeVar

from roamcheck.nodes.runtime import Runtime

from .certificates import CERTIFICATE_STUBS, CONTEXT_READERS
from .disk.libraries import DISK_STUBS
from .disk.mounting import DISK_READERS, FILE_FUNCTIONS, REDIRECTIONS
from .entropy.serving import BOUND_METHODS, SERVED
from .runtime.clock import Clock
from .runtime.clock_readings import SECOND
from .runtime.discarded import COPIES
from .runtime.environment import ENVIRONMENT
from .runtime.hashes import ORDERED_FUNCTIONS, ConstantHashes
from .runtime.jobs import ANYIO_3_STUBS, ANYIO_STUBS, EXECUTOR_STUBS
from .runtime.readers import READERS
from .runtime.refusals import REFUSED_FUNCTIONS
from .runtime.time_functions import TIME_STUBS
from .sqlite_threads import AIOSQLITE_STUBS
from .wording.outline import outline

if TYPE_CHECKING:
    from .checking.lockstep import ProgramLockstep
    from .sampling.runs import ProgramSampling

T = TypeVar("T")
# A program's state names the classes of its loop and sockets, with their modules. So these names
# enter the digests in stored traces, and decide the order of a step's outcomes. They must stay as
# release 0.3 had them. The first prefix that matches applies.
STORED_MODULES = (
    ("roamcheck.programs.runtime.clock_readings:", "roamcheck.nodes.programs.readings:"),
    ("roamcheck.programs.runtime.sockets.endpoint:", "roamcheck.nodes.programs.sockets:"),
    ("roamcheck.programs.runtime.sockets.kernel:", "roamcheck.nodes.programs.sockets:"),
    ("roamcheck.programs.runtime.", "roamcheck.nodes.programs."),
    ("roamcheck.programs.", "roamcheck.nodes.programs."),
)


class ProgramRuntime(Runtime):
    name = "Program"
    is_opaque = True
    uses_sockets = True
    has_event_loop = True
    runs_libraries = True

    entry_points = ("main",)
    unrepeatable_advice = (
        "if it iterates over a set of functions or other objects, use a list or a dict"
    )
    served = (*SERVED, *FILE_FUNCTIONS)
    stubs = ENVIRONMENT | TIME_STUBS | REFUSED_FUNCTIONS | ORDERED_FUNCTIONS | DISK_STUBS
    stubs |= EXECUTOR_STUBS | CERTIFICATE_STUBS
    library_stubs = {  # noqa: RUF012
        "anyio": ANYIO_STUBS,
        "anyio.to_thread": ANYIO_3_STUBS,
        "aiosqlite": AIOSQLITE_STUBS,
    }
    readers = READERS | DISK_READERS | CONTEXT_READERS
    hashes = ConstantHashes

    def sampling(self) -> ProgramSampling:
        """Return what draws, shrinks and confirms the random runs of one `search`."""
        from .sampling.runs import ProgramSampling

        return ProgramSampling()

    def lockstep(self) -> type[ProgramLockstep]:
        """Return the class with which the audit compares real programs with the search's states."""
        from .checking.lockstep import ProgramLockstep

        return ProgramLockstep

    def uncollected(self) -> AbstractContextManager[None]:
        return COPIES.uncollected()

    @contextmanager
    def stepping(self) -> Iterator[None]:
        with COPIES.uncollected(), REDIRECTIONS.held(), BOUND_METHODS.redirections.held():
            yield

    def holding_rest(self, node: Any, met: Container[int]) -> AbstractContextManager[None] | None:
        """`all_tasks` can still wake a task that nothing refers to."""
        parked = [task for address, task in COPIES.tasks_of(node).items() if address not in met]
        return node._loop.holding(parked) if parked else None

    def waits(self, node: Any) -> dict[object, float]:
        clock: Clock = node._loop.clock
        # A timeout that is renewed while the clock stands still differs only in its era.
        waits: dict[object, float] = {
            (timer.deadline, timer.era): (timer.deadline - clock.now) / SECOND
            for timer in clock.pending
        }
        if clock.tick is not None and clock.is_ticking():
            waits[clock.now] = clock.tick / SECOND
        return waits

    def outline(self, node: object) -> object:
        return outline(node)

    def stored_name(self, name: str) -> str:
        for current, stored in STORED_MODULES:
            if name.startswith(current):
                return stored + name.removeprefix(current)
        return name

    def subclass(self, base: type[T]) -> type[T]:
        return subclasses().get(base, base)


@cache
def subclasses() -> dict[type, type[Any]]:
    """Return the classes for programs by their base. To define a program needs none of them."""
    from .checking.diagnosis import ProgramDiagnosis
    from .checking.facts import ProgramFacts
    from .checking.nodes import ProgramNodes
    from .checking.overlaps_last import OverlapsLast
    from .checking.streams import StreamExecution
    from .wording.presenter import ProgramPresenter

    kinds = (
        ProgramNodes,
        StreamExecution,
        ProgramFacts,
        ProgramPresenter,
        ProgramDiagnosis,
        OverlapsLast,
    )
    return {kind.__bases__[0]: kind for kind in kinds}
