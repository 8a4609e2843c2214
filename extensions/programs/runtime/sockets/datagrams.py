"""Decide which simulated sockets on a port receive a UDP datagram, by the rules of Linux.

A *group* is an address for multicast or broadcast. The sender cannot know who listens to a group,
so it sends a copy to every program. Each copy can be lost, delayed or cut off by a partition. On
arrival, it goes to all the sockets that want it. Any other datagram goes to one socket, even if
several share its port.
"""

from __future__ import annotations

import socket

from roamcheck.nodes.class_node import handler_effects
from roamcheck.programs.runtime.addresses import is_multicast, is_own_machine, spelling_of

from .endpoint import Socket

ALL_HOSTS = ("224.0.0.1", "ff02::1")  # every machine is a member of these groups


def wants_group(sock: Socket, group: str) -> bool:
    """Return whether a socket gets the datagrams that are sent to `group` on its port.

    A socket that is bound to its machine's own address gets none. By default, a socket also gets
    the groups that other sockets of its machine have joined.
    """
    if sock.host and spelling_of(sock.host) != group:
        return False
    if not is_multicast(group):
        return True
    if not sock.multicast_option("all", group):
        return sock.has_joined(group)
    return group in ALL_HOSTS or any(s.has_joined(group) for s in sock.kernel.sockets.values())


def sole_receiver(sockets: list[Socket], host: str, source: int) -> Socket:
    """Return which of `sockets` gets a datagram from the address `host` and the port `source`.

    The closest match wins: a connected socket, then a socket with a fitting address. In a tie, the
    socket that was bound last wins, except that SO_REUSEPORT spreads the senders by a hash.
    """
    if not any(each.earlier_binds for each in sockets):  # none shares its port
        return sockets[0]

    def closeness(sock: Socket) -> tuple[bool, ...]:
        # A node's interfaces are not told apart, so an unfit address merely comes last.
        is_fit = not sock.host or is_own_machine(sock.host) == is_own_machine(host)
        return sock.peer is not None, is_fit, bool(sock.host), sock.family == socket.AF_INET

    best = max(map(closeness, sockets))
    equals = [each for each in sockets if closeness(each) == best]
    last = max(equals, key=lambda each: each.earlier_binds)
    if len(equals) == 1 or last.peer or not last.has_flag("SO_REUSEPORT"):
        return last
    # The hash could pick any socket, so the search tries each. A sender keeps its socket for as
    # long as the candidates stay the same.
    flow = host, source, tuple(sorted(each.fd for each in equals))
    chosen = next((each for each in equals if flow in each.flows), None)
    if chosen is None:
        options = {f"socket {n} of the shared port": each for n, each in enumerate(equals, 1)}
        chosen = options[handler_effects("socket").select([*options])]
        chosen.flows = tuple(sorted([*chosen.flows, flow]))
    return chosen
