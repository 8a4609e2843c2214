"""Sockets in memory, on which asyncio's own transports, servers and streams run.

They behave like those of Linux, and `tests/programs/test_loopback.py` compares the two.

Each stream between two nodes is one connection of the network (`programs/model/streams.py`).
It begins with TCP's three segments, so a client can be connected before its server accepts. A
kernel remembers neither a connection that it has yet to confirm nor one that it has closed, since
each such memory would multiply the states of its node.

Within one node, a segment arrives during the call that sends it, as on a loopback device.

    endpoint  the calls of one socket
    state     the states of its connection
    options   what a program sets on it
    datagrams which sockets get one, if it is for a group or they share a port
    sizes     how much a write takes, and where it may be split
    kernel    a node's sockets, its ports, and the segments to and from the network

A *window* is how many bytes may be unread before the sender must wait.
"""
