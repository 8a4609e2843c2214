"""Define the hooks through which the checker supports nodes that are not plain state machines.

A *plain* node is an object with event handlers, and with attributes that can be copied. Other nodes
need more support: a `Program`, for example, runs asyncio code on an event loop. The class of such a
node sets `__runtime__` to a `Runtime`, whose hooks the checker calls. The underscores avoid a clash
with the user's attributes.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import field
from typing import Any, Protocol, Self

from .learned import Learned, SettingKey
from .support.inspection import stored_attribute
from .support.records import record

# A runtime registers its own code in these sets, so that the checker can classify stack frames.
RUNTIME_PACKAGES: set[str] = set()  # module prefixes ("a.b."); their callees count as model code
STEP_MODULES: set[str] = set()  # modules whose stack frames last for exactly one step

# The event that tells a node that a tick of model time has passed. Its handler gets the tick's
# length in microseconds.
ELAPSE = "_elapse"


class Hashes(Protocol):
    """Replacements for address-based hashes, so that sets iterate alike in a node's copies."""

    subclasses: dict[type, type]  # has an entry for each class whose hash is replaced
    has_met_order: bool  # whether any state so far has held a set with several members

    def has_fixed_order(self, members: Sequence[Any]) -> bool: ...

    def applied(self, loop: object) -> AbstractContextManager[None]: ...


# A function that runs a handler which a crash may interrupt. It takes the handler's `Effects`, the
# node and the call, and returns the call's result. After a crash, it leaves the node as it was at
# that moment, and sends a `Cut`.
CutRunner = Callable[[Any, Any, Callable[[], bool]], bool]


@record(frozen=True, eq=False, repr=False, kw_only=True)
class Runtime:
    """What the checker must know about the nodes of a class. The defaults are for plain nodes.

    A subclass passes the fields by keyword, since mypy would not notice a misnamed attribute.
    """

    name: str = "Node"  # the name of the nodes' base class, for error messages
    suits_hunts: bool = False  # whether to suggest a hunt if an exhaustive search hits a limit
    entry_points: Sequence[str] = ()  # the user's methods that the runtime calls
    unrepeatable_advice: str = ""  # shown if a step behaves differently when it runs again
    # Replacements for library functions, by name. Unlike `Node.stubs`, the runtime itself needs
    # them.
    stubs: Mapping[str, Callable[..., Any]] = field(default_factory=dict)
    served: Collection[str] = ()  # more clock, random and file functions to simulate
    sealed: Collection[str] = ()  # packages whose globals are only caches, in every network
    # In a model without time, these timers fire only when no message is in flight.
    patient_timers: Collection[str] = ()
    # Runs a handler that a crash may interrupt. If None, a handler is interrupted only at its
    # sends.
    run_cut: CutRunner | None = None
    # Whether a node learns of disconnects even without a `link_down` handler.
    reports_disconnects: bool = False
    supports_counters: bool = True  # whether a check can renumber a `counter` in such a node
    has_set_views: bool = True  # whether a node's sets are of the subclasses in `values/sets.py`
    has_cheap_states: bool = True  # whether extra analyses, such as a second search, are affordable
    serves_clocks: bool = False  # whether it simulates clocks itself, even without a `latency`
    isolates_globals: bool = False  # whether each node has its own module globals

    def why_not_handlers_alone(self) -> str | None:
        """Return why the network cannot be run just by calling handlers, or None if it can."""
        return None

    def own_timer_ticks(self, name: str) -> int | None:
        """Return how many clock ticks the internal timer `name` may wait. None for a user's
        timer.
        """
        return None

    def uncollected(self) -> AbstractContextManager[None]:
        """Return a context in which garbage collection cannot change a running node object."""
        return nullcontext()

    def stepping(self) -> AbstractContextManager[None]:
        """Return a context for running many steps: like `uncollected`, but set up only once."""
        return nullcontext()

    def holding_rest(self, node: Any, met: Container[int]) -> AbstractContextManager[None] | None:
        """Return a context in which a node refers to all of its state, or None if none is needed.

        For example, an asyncio task must be saved with its node even if nothing refers to it. `met`
        has the addresses of the objects that the node already reaches.
        """
        return None

    def excuse_property(self, node: Any) -> bool:
        """Return whether to ignore a property's exception on this node. If so, record the skip."""
        return False

    def outline(self, node: object) -> object:
        """Return what traces show of a node."""
        return node

    def outside_state(self, shared: Sequence[object]) -> Sequence[object]:
        """Return the objects in `shared` whose changes would not be recorded in any state."""
        return shared

    def atomic_nodes(self, kinds: Mapping[str, type]) -> set[str]:
        """Return the names of the nodes whose handler calls a verdict may describe as atomic."""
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
        """Return the memory limit in bytes above which states go to disk, or None for never."""
        return max_memory

    def widened(self, learned: Learned) -> Learned:
        """Return the settings `learned` with coarser clock ticks allowed, or unchanged if
        unsound.
        """
        return learned | Learned(may_widen=True)

    def with_simulation(self, learned: Learned, settings: Mapping[SettingKey, int]) -> Learned:
        """Return `learned` plus `settings`, if this runtime simulates sockets, files and so on."""
        return learned


PLAIN_RUNTIME = Runtime()


class Hooks:
    """The base class for extra `Runtime` hooks that other packages declare.

    These hooks need types that this package cannot import. The declaring package defines one
    subclass, with the defaults for plain nodes. A runtime inherits from that subclass. It marks its
    methods with `@override`, so that mypy notices a renamed hook.
    """

    @classmethod
    def of(cls, owner: object) -> Self:
        return owner if isinstance(owner, cls) else cls()


def runtime_of(kind: object) -> Runtime:
    """Return the runtime of a node class, or PLAIN_RUNTIME if the class sets none."""
    runtime: Runtime = stored_attribute(kind, "__runtime__", PLAIN_RUNTIME)
    return runtime


def shared_runtime(runtimes: Iterable[Runtime]) -> Runtime:
    """Return the first runtime that is not plain, if any, since it can run plain nodes too."""
    return next((each for each in runtimes if each is not PLAIN_RUNTIME), PLAIN_RUNTIME)
