"""Host names and addresses, as one program sees them.

A node's name resolves to an IPv4 address, because libraries parse what `getpeername` returns.
"""

from __future__ import annotations

import socket
from collections.abc import Mapping, Sequence
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_address
from itertools import count
from typing import Any

Address = tuple[Any, ...]  # (host, port), and two more numbers for IPv6
AddressInfo = tuple[int, int, int, str, Address]
LOOPBACK = {socket.AF_INET: "127.0.0.1", socket.AF_INET6: "::1"}
WILDCARD = {socket.AF_INET: "0.0.0.0", socket.AF_INET6: "::"}
PROTOCOLS = {socket.SOCK_STREAM: socket.IPPROTO_TCP, socket.SOCK_DGRAM: socket.IPPROTO_UDP}
SERVICES = {"domain": 53, "http": 80, "https": 443}
FIRST_ADDRESS = IPv4Address("10.0.0.1")


@lru_cache(1_000)
def parsed(host: str) -> IPv4Address | IPv6Address | None:
    """Return the address that a host spells out, or None if it is a name."""
    if not (host[:1].isdigit() or ":" in host):
        return None
    try:
        address = ip_address(host)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


@lru_cache(1_000)
def spelling_of(host: str) -> str:
    """Return the usual form of a numeric address: "::ffff:10.0.0.1" gives "10.0.0.1"."""
    return str(parsed(host))


@lru_cache(1_000)
def is_own_machine(host: str) -> bool:
    address = parsed(host)
    return address.is_loopback or address.is_unspecified if address else host == "localhost"


@lru_cache(1_000)
def is_group(host: str) -> bool:
    """Return whether an address is one for multicast or broadcast."""
    address = parsed(host)
    return bool(address and address.is_multicast) or host.endswith(".255")


def with_port(family: int, host: str, port: int) -> Address:
    """Return an address in the form that sockets of this family use."""
    if family != socket.AF_INET6:
        return host, port
    return host if ":" in host else f"::ffff:{host}", port, 0, 0


def unknown(host: object) -> socket.gaierror:
    reason = f"Name or service not known: {host!r} is no Program's name, and is not in `hosts`"
    return socket.gaierror(socket.EAI_NONAME, reason)


class Resolver:
    """Translates between the nodes and what the program on the node `name` calls them."""

    def __init__(self, name: str, nodes: Sequence[str], hosts: Mapping[str, str]) -> None:
        self.name = name
        self.hosts = {**{node: node for node in nodes}, **hosts}
        # A node has the address that `hosts` gives it, so that it equals the configured one.
        given = {node: host for host, node in reversed([*hosts.items()]) if parsed(host)}
        free = (text for n in count() if (text := str(FIRST_ADDRESS + n)) not in self.hosts)
        self.addresses = {node: given.get(node) or next(free) for node in nodes}
        # A program written for one machine may call it by any of its names.
        self.localhost = next((hosts[host] for host in hosts if is_own_machine(host)), name)

    def numeric(self, host: str | bytes | None, family: int = socket.AF_INET) -> str:
        """Return a host's address. Raises `socket.gaierror` for an unknown name."""
        host = host.decode() if isinstance(host, bytes) else host
        version = socket.AF_INET6 if family == socket.AF_INET6 else socket.AF_INET
        if not host:
            return WILDCARD[version]
        if parsed(host):
            return host
        if host == "localhost":
            return LOOPBACK[version]
        for spelling in host, host.lower().removesuffix("."):
            if spelling in self.hosts:
                return self.addresses[self.hosts[spelling]]
        raise unknown(host)

    def node_at(self, host: str) -> str | None:
        """Return the node that has this numeric address, if there is one."""
        host = host if host in self.hosts else spelling_of(host)
        if host in self.hosts:
            return self.hosts[host]
        if is_own_machine(host):
            return self.localhost
        return next((node for node, own in self.addresses.items() if own == host), None)

    def getaddrinfo(
        self,
        host: str | bytes | None,
        port: str | bytes | int | None,
        family: int = 0,
        type: int = 0,
        proto: int = 0,
        flags: int = 0,
    ) -> list[AddressInfo]:
        """As `socket.getaddrinfo`. A host has one address."""
        host = host.decode() if isinstance(host, bytes) else host
        if host is None and not flags & socket.AI_PASSIVE:
            host = "localhost"
        elif host and flags & socket.AI_NUMERICHOST and not parsed(host):
            raise unknown(host)
        host = self.numeric(host, family)
        own_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        if family not in (socket.AF_UNSPEC, own_family):
            raise socket.gaierror(socket.EAI_NONAME, f"{host} is of another address family")
        address = with_port(own_family, host, port_number(port))
        return [
            (own_family, kind, protocol, "", address)
            for kind, protocol in PROTOCOLS.items()
            if type in (0, kind) and proto in (0, protocol)
        ]

    def getnameinfo(self, address: Address, flags: int = 0) -> tuple[str, str]:
        host, port = address[:2]
        if flags & socket.NI_NUMERICHOST:
            return host, str(port)
        return "localhost" if is_own_machine(host) else self.node_at(host) or host, str(port)


def port_number(port: str | bytes | int | None) -> int:
    port = port.decode() if isinstance(port, bytes) else port or 0
    if isinstance(port, int) or port.isdigit():
        return int(port)
    if port not in SERVICES:
        raise socket.gaierror(socket.EAI_SERVICE, "Servname not supported for ai_socktype")
    return SERVICES[port]
