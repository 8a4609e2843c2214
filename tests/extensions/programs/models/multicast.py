"""One announcement to a group, and two members that may hear it."""

import asyncio
import socket

from roamcheck import Network, Program

PORT = 5000
GROUP = "239.1.2.3"


def udp(host="", port=PORT, *flags):
    sock = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM)
    sock.setblocking(False)
    for flag in flags:
        sock.setsockopt(socket.SOL_SOCKET, flag, 1)
    sock.bind((host, port))
    return sock


def join(sock, group):
    request = socket.inet_pton(sock.family, group) + bytes(4)
    if sock.family == socket.AF_INET:
        sock.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, request)
    else:
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, request)


class Member(Program, asyncio.DatagramProtocol):
    overlaps = 0
    heard = 0

    def __init__(self, group=GROUP, host="", delay=0):
        self.group, self.host, self.delay = group, host, delay

    async def main(self):
        sock = udp(self.host)
        await asyncio.get_running_loop().create_datagram_endpoint(lambda: self, sock=sock)
        await asyncio.sleep(self.delay)
        if self.group:
            join(sock, self.group)

    def datagram_received(self, data, address):
        self.heard += 1


class Announcer(Program):
    overlaps = 0

    def __init__(self, group=GROUP, hops=1):
        self.group, self.hops = group, hops

    async def main(self):
        with udp("::" if ":" in self.group else "", 0, socket.SO_BROADCAST) as sock:
            sock.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_TTL, self.hops)
            sock.sendto(b"here", (self.group, PORT))


def both_hear(a, b):
    return a.heard == b.heard == 1


def announcement(delay=0):
    nodes = {"sender": Announcer(), "a": Member(), "b": Member(delay=delay)}
    return Network(nodes, eventually_always=[both_hear])
