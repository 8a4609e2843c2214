"""Where a socket is in the life of its connection.

    new         -> listening   `listen`
    new         -> connecting  `connect` of a stream
    new         -> connected   `connect` for datagrams; one that a listener or `socketpair` makes
    connecting  -> connected   the server accepts
    connecting  -> broken      it refuses, or does not answer
    connected   -> broken      a reset, a timeout, or an end of file in both directions
    any         -> closed      `close`

A stream stays "connected" when its peer closes or vanishes, because a real one learns of that only
by writing. It then `awaits` the bad news. Each direction ends on its own, so those ends are flags.
"""

from typing import Literal

State = Literal["new", "listening", "connecting", "connected", "broken", "closed"]


class ConnectionState:
    """An instance stores only what differs from these defaults, which keeps a node's state small.

    To return to a default, delete the attribute: one that is assigned makes another state.
    """

    state: State = "new"
    # After a write to a peer that has closed, or to one that is silent. Either breaks the socket.
    awaits: Literal["reset", "probe answer"] | None = None
    error = 0  # an `errno` code, which is reported once
    is_hang_up = False  # that error is due to the peer's own close; see `hang_ups.py`
    has_eof = False  # the peer writes no more
    has_sent_eof = False
    has_stopped_reading = False
