"""Define the hooks by which other packages customize how a model is checked and reported.

`CheckerHooks` is for a `Runtime`, which runs a special kind of node, such as an asyncio program.
`NetworkHooks` is for subclasses of `Network`. A hook with an argument `plain` gets the checker's
default there, and returns it or a replacement.

This module names none of the checker's types, since the layers above it all import it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from roamcheck.nodes.errors import ReplayMismatch, UsageError
from roamcheck.nodes.runtime import Hooks
from roamcheck.nodes.warning_codes import CodedWarning

OTHER_NODES = "the run was recorded with another kind of nodes"


class CheckerHooks(Hooks):
    def check[T](self, plain: T) -> T:
        """Return the class that runs an exhaustive search."""
        return plain

    def check_by_deviations[T](self, plain: T) -> T:
        """Return the class that runs `check --deviations`. Raises UsageError if there is none."""
        raise UsageError("--deviations needs a network with a Program; leave the option out")

    def confirmed_trace(self, system: Any, recording: Any) -> Any:
        """Replay a recorded, unconfirmed run, and return its trace. Raises ReplayMismatch."""
        raise ReplayMismatch(OTHER_NODES)

    def facts[T](self, plain: T, system: Any) -> T:
        """Return the settings and assumptions that are printed above the verdicts."""
        return plain

    def lockstep[T](self, plain: T) -> T:
        """Return the class that audits a search, by comparing its states with ordinary objects."""
        return plain

    def diagnosis[T](self, plain: T) -> T:
        """Return the object that helps to explain why a search does not end."""
        return plain

    def presenter[T](self, plain: T) -> T:
        """Return the class that describes trace steps in words."""
        return plain

    def wording[T](self, plain: T) -> T:
        """Return the object that describes how two states of one node differ."""
        return plain


class NetworkHooks(Hooks):
    """Hooks for a library, such as `pubsub`, that builds a `Network` around the user's nodes."""

    def presenter[T](self, plain: T) -> T:
        return plain

    def assumptions(self, plain: Iterable[str], learned: Any) -> Iterable[str]:
        return plain

    def bounds(self) -> Iterable[str]:
        """Return the library's own bounds, in words, for the report's list of assumptions."""
        return ()

    def unused_params(self, arguments: Mapping[str, object]) -> Iterable[CodedWarning]:
        """Return an `unused-setting` warning for each argument that the network does not honor."""
        return ()

    def simpler_monitors(self) -> Iterable[dict[str, Any]]:
        """Return the `Network` keywords for each simpler monitor that can replace the library's."""
        return ()

    def with_default_readings(self, readings: Mapping[str, str]) -> dict[str, Any]:
        """Return the `Network` keywords that make `readings` the defaults of the papers' nodes."""
        return {}

    def expects_move(self, function: str) -> bool:
        """Return whether to warn if this function from `Network.may` never makes a move."""
        return True

    def vouches_for_move(self, function: str) -> bool:
        """Return whether this move function is known to be able to move, so it needs no warning."""
        return False

    def hides_file(self, path: str) -> bool:
        return False

    def shown_handler(self, kind: type, event: str, subject: str) -> tuple[str, str] | None:
        """Return a handler's name and input in the user's terms; None for a library's own node."""
        return event, subject

    def shown_move(self, name: str, arguments: Sequence[str]) -> str | None:
        """Return the user's name for an environment step, or None if it is not shown as a move."""
        return name

    def graph_caveats(self) -> Iterable[CodedWarning]:
        """Return warnings about the parts of the user's graph that the network omits."""
        return ()

    def unpromised(self) -> Sequence[str]:
        """Return the usual properties that this model has waived. They are checked on request."""
        return ()

    def severity(self, name: str) -> int:
        return 0

    def racing_settings(self, given: Collection[str] = ()) -> Mapping[str, object]:
        """Return parameter values that let `check` overlap moves, such as {"overlap": 2}.

        The result is empty unless a default setting is what prevents the overlap. `given` names the
        parameters that the user has set.
        """
        return {}

    def ruled_out(self) -> Sequence[str]:
        """Return phrases for the common situations that the network's bounds rule out."""
        return ()

    def two_subscriber_settings(self, given: Collection[str]) -> Mapping[str, object]:
        """Return parameter values for a small check with two subscribers, if one is the default."""
        return {}

    def default_bounds(self, given: Collection[str]) -> Sequence[str]:
        """Return the names of the bounds, such as "events", that still have their defaults."""
        return ()

    def fixed_size(self) -> int | None:
        """Return the network size that the model's file states, even if a graph overrides it."""
        return None

    def crowd_sizes(self) -> Mapping[str, int]:
        """Return the default limits on how many things exist at once, such as {"subscribers":
        1}.
        """
        return {}

    def drawn_bounds(self) -> Mapping[str, range]:
        """Return the values that some random runs give to a bound that has its default."""
        return {}

    def move_role(self, function: str) -> str:
        """Return the role of a function from `Network.may`, for runs that repeat one kind of move.

        A "break" takes a peer or a link away, and a "mend" brings it back. An "event" publishes on
        the topic in its last argument, a "filter" adds a subscription, and all else is an "input".
        """
        return "input"

    def wider_settings(self, given: Collection[str] = ()) -> Mapping[str, object]:
        """Return larger bounds for random runs, if the network has the small ones for `check`."""
        return {}

    def lossy_run(self, has_clock: bool = False) -> Any:
        """Return the `ModelRun` class that measures delivery. Raises UsageError."""
        raise UsageError(
            "--brokers with --loss measures delivery, which needs a model from pubsub.model;"
            " without --brokers, --loss computes probabilities"
        )
