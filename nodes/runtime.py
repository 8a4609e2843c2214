"""`Runtime`: how a feature tells the checker that its nodes are not plain state machines.

A plain node has handlers, and attributes that can be copied. A node class may instead run code on
a runtime of its own, as `Program` does with an event loop. It then sets `__runtime__`, a name that
cannot clash with the attributes of a user's subclass.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import field
from typing import Any, Protocol, Self

from .learned import Learned
from .support.inspection import stored_attribute
from .support.records import record

# A runtime adds its own code to these, so that stack frames can be attributed.
RUNTIME_PACKAGES: set[str] = set()  # each ends in a dot; what they call counts as the model's code
STEP_MODULES: set[str] = set()  # a frame of these lasts for one step, unlike a coroutine's

# In timed mode, each tick is this event. A node's handler for it gets its length in microseconds.
ELAPSE = "_elapse"


class Hashes(Protocol):
    """Keeps the order of sets equal in all copies of a node."""

    twins: dict[type, type]  # grows when a set shows another class whose hash must be replaced
    has_met_order: bool  # whether a state has had a set of several members

    def has_fixed_order(self, members: Sequence[Any]) -> bool: ...

    def applied(self, loop: object) -> AbstractContextManager[None]: ...


# Takes the effects, a node and the call of its handler, and returns that call's result. If the call
# is cut, it leaves the node as it was at that moment, and sends a `Cut`.
CutRunner = Callable[[Any, Any, Callable[[], bool]], bool]


@record(frozen=True, eq=False, repr=False, kw_only=True)
class Runtime:
    """What the checker must know about the nodes of a class. The defaults are for plain nodes.

    A subclass passes the fields by keyword, since mypy would not notice a misnamed attribute.
    """

    name: str = "Node"  # of the base class, for messages
    deeper_engine: str = ""  # to suggest when a limit has stopped an exhaustive search
    entry_points: Sequence[str] = ()  # the user's methods that it calls
    unrepeatable_advice: str = ""  # for a step that does something else when it runs again
    # As `Node.stubs`, but part of the semantics.
    stubs: Mapping[str, Callable[..., Any]] = field(default_factory=dict)
    served: Collection[str] = ()  # other clock, random and file functions that it answers itself
    sealed: Collection[str] = ()  # as `Network.sealed`, but for every network
    patient_timers: Collection[str] = ()  # without time, they wait until no message is in flight
    run_cut: CutRunner | None = None  # if a call's sends do not show where a crash can cut it
    reports_disconnects: bool = False  # to a node that has no `link_down`, as a socket does
    supports_counters: bool = True  # whether a check can renumber a `counter` in such a node
    reruns_handlers: bool = True  # in each order of the sets that they build; see `built_sets.py`
    has_cheap_states: bool = True  # so that a warning is worth a second search
    serves_clocks: bool = False  # by itself, with or without a `latency`
    isolates_globals: bool = False  # each node has its own

    def why_not_handlers_alone(self) -> str | None:
        """Return why a run of the network needs more than calls of its nodes' handlers, or None."""
        return None

    def with_open_set_orders(self, library_code: list[Any]) -> list[Any]:
        """Return the code of large libraries for whose sets no verdict states an order."""
        return library_code

    def own_timer_ticks(self, name: str) -> int | None:
        """Return the most ticks that a timer takes, or None if its duration decides that."""
        return None

    def uncollected(self) -> AbstractContextManager[None]:
        """Return a context in which no garbage collection changes a live node."""
        return nullcontext()

    def stepping(self) -> AbstractContextManager[None]:
        """As `uncollected`, for many steps of live nodes, which may then share their set-up."""
        return nullcontext()

    def holding_rest(self, node: Any, met: Container[int]) -> AbstractContextManager[None] | None:
        """Return a context in which a node refers to all of its state, unless it does already.

        `met` has the addresses of the objects to which it refers.
        """
        return None

    def excuse_property(self, node: Any) -> bool:
        """Return whether to skip a property that has raised on this node, and note it if so."""
        return False

    def outline(self, node: object) -> object:
        """Return what traces show of a node."""
        return node

    def outside_state(self, shared: Sequence[object]) -> Sequence[object]:
        """Return those of these shared objects whose changes no state would record."""
        return shared

    def atomic_nodes(self, kinds: Mapping[str, type]) -> set[str]:
        """Return the nodes of which a verdict says that each handler is one indivisible step."""
        return {*kinds}

    def require_plain(self, kind: type, feature: str, advice: str) -> None:
        """Raise UsageError unless `feature` can call a node's handlers, and copy its state."""

    def running(self) -> AbstractContextManager[object]:
        """Return the context for anything that may run the model's code."""
        return nullcontext()

    def searching(self) -> AbstractContextManager[object]:
        """Return the context in which models are built, searched and discarded."""
        return nullcontext()

    def spill_limit(self, max_memory: int | None) -> int | None:
        """Return the bytes beyond which states go to disk, or None if they never do."""
        return max_memory

    def widened(self, learned: Learned) -> Learned:
        """Return `learned`, with the permission to use coarser ticks if that is sound."""
        return learned | Learned(may_widen=True)

    def as_stored(self, learned: Learned) -> Learned:
        """Return the facts in a trace's header, with what the absence of others implies."""
        return learned

    def as_released(self, version: str | None, learned: Learned) -> Learned:
        """Return `learned`, with what makes the nodes behave as in the traces of a release."""
        return learned


PLAIN_RUNTIME = Runtime()


class Hooks:
    """The base of what a higher layer lets a `Runtime` replace, in terms of that layer's types.

    Each layer has one subclass, whose methods serve plain nodes. A runtime inherits from it and
    marks its own methods with `@override`, so that mypy notices a renaming on either side.
    """

    @classmethod
    def of(cls, owner: object) -> Self:
        return owner if isinstance(owner, cls) else cls()


def runtime_of(kind: object) -> Runtime:
    """Return the runtime of a node class, which may be a frozen one."""
    runtime: Runtime = stored_attribute(kind, "__runtime__", PLAIN_RUNTIME)
    return runtime


def shared_runtime(runtimes: Iterable[Runtime]) -> Runtime:
    """Return the runtime of a group of nodes. Any other can serve plain nodes too."""
    return next((each for each in runtimes if each is not PLAIN_RUNTIME), PLAIN_RUNTIME)
