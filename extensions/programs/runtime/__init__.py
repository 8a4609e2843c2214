"""The simulated event loop, sockets, clock and process on which a checked asyncio program runs."""
