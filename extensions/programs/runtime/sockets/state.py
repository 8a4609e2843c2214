"""The connection states of a simulated socket, and the transitions between them.

    new         -> listening   `listen`
    new         -> connecting  `connect` of a stream
    new         -> connected   `connect` for UDP; or a listener or `socketpair` makes the socket
    connecting  -> connected   the server accepts
    connecting  -> broken      the server refuses, or does not answer
    connected   -> broken      a reset, a timeout, or an end of file in both directions
    any         -> closed      `close`

A stream stays "connected" when its peer closes or vanishes, because a real socket breaks only after
it writes. `awaits` then names the answer that will break it. Reading and writing can end
separately, so flags record those ends.
"""

from typing import Literal

State = Literal["new", "listening", "connecting", "connected", "broken", "closed"]


class ConnectionState:
    """The fields of a socket that describe its connection.

    An instance stores only the values that differ from these defaults, to keep states small. To
    reset a field, delete it: assigning the default value would make a different state.
    """

    state: State = "new"
    # The segment that will break the socket after a write: a "reset" if the peer has closed, or a
    # "probe answer" if the peer has silently given up.
    awaits: Literal["reset", "probe answer"] | None = None
    error = 0  # an `errno` code, which is reported once
    is_hang_up = False  # whether the peer's own close has caused `error`; see `hang_ups.py`
    has_eof = False  # the peer writes no more
    has_sent_eof = False
    has_stopped_reading = False
