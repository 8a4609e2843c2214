"""Sockets in memory, on which asyncio's own transports, servers and streams run during a check.

They behave like those of Linux, and `tests/extensions/programs/test_loopback.py` compares the two.

Each TCP stream between two nodes is one connection of the network (`programs/model/streams.py`). It
begins with TCP's three-way handshake, so a client can be connected before its server accepts. A
kernel remembers neither half-made nor closed connections, since that would multiply the states.
Within one node, a segment arrives during the call that sends it, as on a loopback device.

    endpoint  the methods of a socket
    state     the states of a socket's connection
    options   socket options
    datagrams which sockets get a datagram that is for a group or a shared port
    sizes     how many bytes a write accepts, and where they may be split
    kernel    a node's sockets, its ports, and the segments to and from the network

A *window* is how many bytes may be unread before the sender must wait.
"""
