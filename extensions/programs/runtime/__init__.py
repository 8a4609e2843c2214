"""The simulated event loop, sockets, clock and process on which a checked asyncio program runs."""

from roamcheck.nodes.errors import require_ctypes

require_ctypes()  # the modules here use it as they load
