"""Declare the event handlers that a user's `Node` subclass may define, for type checkers only.

At run time, a node gets an event only if its class has the handler, so `Node` must not define any.
"""

from typing import Any


class Handlers:
    # The parameters are positional, so an override may rename them. A parameter that can be None
    # has the type `Any`, so that a model which never gets None may write `sender: str`.

    def start(self) -> Any:
        """The node starts, initially or after a restart."""

    def receive(self, sender: Any, message: Any, /) -> Any:
        """A message has arrived. `sender` is None if it came from `Inject`. May return LATER."""

    def timers(self) -> Any:
        """Return the active timers: names, or {name: seconds or (min, max)}."""

    def timeout(self, name: str, /) -> Any:
        """A timer has fired. May return LATER."""

    def actions(self) -> Any:
        """Return a list of what the application may do now. It need not do anything."""

    def act(self, action: Any, /) -> Any:
        """The application does one of its `actions`. May return LATER."""

    def link_up(self, other: str, /) -> Any:
        """`other` has opened a link to this node."""

    def opened(self, other: str, instead_of: Any, /) -> Any:
        """This node has opened a link. `instead_of` is its old peer, or None."""

    def open_failed(self, other: str, /) -> Any:
        """`open(other)` has failed, because `other` is down or partitioned off."""

    def link_down(self, other: str, /) -> Any:
        """The link has gone down. Further sends over it are returned."""

    def returned(self, other: str, message: Any, /) -> Any:
        """A message to `other` was not delivered."""

    def noted(self, word: Any, /) -> Any:
        """A node has called `note`, to update this node's auxiliary state."""

    def arrived(self, sender: Any, to: str, message: Any, /) -> Any:
        """A monitor observes a delivery."""

    sent: Any  # not a method, or nodes with an attribute `sent` would get type errors
    """A monitor observes each send with `sent(self, sender, to, message)`."""
