"""Resolve host names and IP addresses for a checked asyncio program, in place of real DNS.

A node's name resolves to an IPv4 address, because libraries parse what `getpeername` returns.
`hosts` is the user's setting that maps further names and addresses to nodes.

Real names, such as localhost, often have an IPv6 address too. But a second address doubles every
listener and every refused connection. So names get an IPv6 address only once some program has used
IPv6, and the search then starts again.

`CURRENT.value` is the record of the running step, or None. With `precision_of(record)`, a step can
request such a restart (`need`), or add an assumption to the verdict (`assume`).
"""

from __future__ import annotations

import socket
from collections.abc import Mapping, Sequence
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_address
from itertools import count
from typing import Any

from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.learned import SettingKey

from .precision import precision_of

Address = tuple[Any, ...]  # (host, port), and two more numbers for IPv6
AddressInfo = tuple[int, int, int, str, Address]
LOOPBACK = {socket.AF_INET: "127.0.0.1", socket.AF_INET6: "::1"}
WILDCARD = {socket.AF_INET: "0.0.0.0", socket.AF_INET6: "::"}
PROTOCOLS = {socket.SOCK_STREAM: socket.IPPROTO_TCP, socket.SOCK_DGRAM: socket.IPPROTO_UDP}
SERVICES = {"domain": 53, "http": 80, "https": 443}
FIRST_ADDRESS = IPv4Address("10.0.0.1")
# A node with an IPv4 address may need an IPv6 address too, or the reverse. These extra addresses
# are numbered from here, by IP version.
SECOND_ADDRESSES = {4: ip_address("10.255.0.1"), 6: ip_address("fd00:ffff::1")}
# The model-wide setting for how IPv6 is handled. Unless it is DUAL_STACK, any dial reaches any
# listener.
IPV6: SettingKey = "", "ipv6"
DUAL_STACK = 1


def is_dual_stack() -> bool:
    """Return whether the running step's model tells IPv4 from IPv6."""
    effects = CURRENT.value
    return effects is not None and precision_of(effects).limit(IPV6) == DUAL_STACK


@lru_cache(1_000)
def parsed(host: str) -> IPv4Address | IPv6Address | None:
    """Return the address that a host spells out, or None if it is a name."""
    if not (host[:1].isdigit() or ":" in host):  # spares most names the slow parser
        return None
    try:
        address = ip_address(host)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


def family_of(host: str) -> socket.AddressFamily:
    """Return the family of the sockets that take this numeric address."""
    return socket.AF_INET6 if ":" in host else socket.AF_INET


@lru_cache(1_000)
def ip_version(host: str) -> int:
    """Return the version of the packets for a numeric address: 4 for "::ffff:10.0.0.1"."""
    return 6 if isinstance(parsed(host), IPv6Address) else 4


@lru_cache(1_000)
def spelling_of(host: str) -> str:
    """Return the usual form of a numeric address: "::ffff:10.0.0.1" gives "10.0.0.1"."""
    return str(parsed(host.partition("%")[0]))  # without an interface, as in "ff02::1%eth0"


@lru_cache(1_000)
def is_own_machine(host: str) -> bool:
    address = parsed(host)
    return address.is_loopback or address.is_unspecified if address else host == "localhost"


@lru_cache(1_000)
def is_multicast(host: str) -> bool:
    address = parsed(host)
    return bool(address and address.is_multicast)


def with_port(family: int, host: str, port: int) -> Address:
    """Return an address in the form that sockets of this family use."""
    if family != socket.AF_INET6:
        return host, port
    return host if ":" in host else f"::ffff:{host}", port, 0, 0


def unknown(host: object) -> socket.gaierror:
    reason = f"Name or service not known: {host!r} is no Program's name, and is not in `hosts`"
    return socket.gaierror(socket.EAI_NONAME, reason)


def other_family(host: object) -> socket.gaierror:
    return socket.gaierror(socket.EAI_NONAME, f"{host} is of another address family")


class Resolver:
    """Translates between node names and the host names and addresses that one program uses."""

    def __init__(self, name: str, nodes: Sequence[str], hosts: Mapping[str, str]) -> None:
        self.name = name
        self.hosts = {**{node: node for node in nodes}, **hosts}
        # If `hosts` maps an address to a node, use that address, as the program's configuration
        # does.
        given = {node: host for host, node in reversed([*hosts.items()]) if parsed(host)}
        # The others get 10.0.0.1, 10.0.0.2 and so on, skipping what `hosts` has taken.
        free = (text for n in count() if (text := str(FIRST_ADDRESS + n)) not in self.hosts)
        self.addresses = {node: given.get(node) or next(free) for node in nodes}
        # If `hosts` maps any name of the local machine to a node, all such names mean that node.
        self.localhost = next((hosts[host] for host in hosts if is_own_machine(host)), name)

    def address_of(self, node: str, version: int) -> str:
        """Return a node's address in one version of IP."""
        return self._address_in(node, version) if is_dual_stack() else self.addresses[node]

    def _address_in(self, node: str, version: int) -> str:
        """Return a node's address in an IP version.

        Prefer the node's main address, then an address from `hosts`. Otherwise make one up.
        """
        if ip_version(self.addresses[node]) == version:  # the usual case, asked for each datagram
            return self.addresses[node]
        second = str(SECOND_ADDRESSES[version] + [*self.addresses].index(node))
        candidates = *self._given(node), second
        return next(each for each in candidates if ip_version(each) == version)

    def numeric(self, host: str | bytes | None, family: int = socket.AF_INET) -> str:
        """Return a host's address. Raises `socket.gaierror` if it has none in this family."""
        return self._resolve(host.decode() if isinstance(host, bytes) else host, family)[0]

    def _resolve(self, host: str | None, family: int) -> list[str]:
        """Return a host's addresses in a family, which may be AF_UNSPEC, the preferred first."""
        found = self._all_addresses(host)
        matching = [each for each in found if family in (socket.AF_UNSPEC, family_of(each))]
        effects = CURRENT.value
        if effects is None or not is_dual_stack():
            # So far the model has one address for each host, IPv4 if possible. A use of IPv6
            # restarts the search with both versions.
            only = min(matching or found, key=ip_version)
            if effects and socket.AF_INET6 in (family, family_of(only)):
                precision_of(effects).need(IPV6, DUAL_STACK)
            return [only]
        if not matching:
            raise other_family(host)
        if host and len(found) > 1:  # a real resolver may give other versions, or another order
            versions = " and then ".join(dict.fromkeys(f"IPv{ip_version(each)}" for each in found))
            precision_of(effects).assume(self.name, f"the name {host} resolves to {versions}")
        return matching

    def _all_addresses(self, host: str | None) -> list[str]:
        """Return a host's numeric addresses in both families; the wildcards if there is no host.

        The order is that of RFC 6724: ::1 precedes IPv4, which precedes private IPv6.
        """
        if not host:
            return [*WILDCARD.values()]
        if parsed(host):
            return [host]
        if host == "localhost":
            return [LOOPBACK[socket.AF_INET6], LOOPBACK[socket.AF_INET]]
        # DNS ignores case and a final dot.
        for spelling in host, host.lower().removesuffix("."):
            if spelling in self.hosts:
                node = self.hosts[spelling]
                versions = dict.fromkeys(map(ip_version, self._given(node))) or (4, 6)
                return [self.address_of(node, version) for version in versions]
        raise unknown(host)

    def _given(self, node: str) -> list[str]:
        """Return the numeric addresses that `hosts` gives a node. They replace the default ones."""
        return [host for host, owner in self.hosts.items() if owner == node and parsed(host)]

    def is_group(self, host: str) -> bool:
        """Return whether a numeric address is one for multicast or broadcast.

        No netmask is known, so any that ends in .255 is for broadcast, unless `hosts` has it.
        """
        is_broadcast = host.endswith(".255") and spelling_of(host) not in self.hosts
        return is_broadcast or is_multicast(host)

    def node_at(self, host: str) -> str | None:
        """Return the node that has this numeric address, if there is one."""
        host = host if host in self.hosts else spelling_of(host)
        if host in self.hosts:
            return self.hosts[host]
        if is_own_machine(host):
            return self.localhost  # this node, unless `hosts` maps localhost to another
        version = ip_version(host)
        return next((n for n in self.addresses if self._address_in(n, version) == host), None)

    def getaddrinfo(
        self,
        host: str | bytes | None,
        port: str | bytes | int | None,
        family: int = 0,
        type: int = 0,
        proto: int = 0,
        flags: int = 0,
    ) -> list[AddressInfo]:
        """Replace `socket.getaddrinfo`. A host has at most one address in each family."""
        host = host.decode() if isinstance(host, bytes) else host
        # No host means the wildcard for a socket that will bind, and otherwise this machine.
        if host is None and not flags & socket.AI_PASSIVE:
            host = "localhost"
        elif host and flags & socket.AI_NUMERICHOST and not parsed(host):
            raise unknown(host)
        found = self._resolve(host, family)
        # Until the model tells the versions apart, `_resolve` lets a wrong family pass.
        if family not in (socket.AF_UNSPEC, family_of(found[0])):
            raise other_family(host)
        number = port_number(port)
        return [
            (family_of(each), kind, protocol, "", with_port(family_of(each), each, number))
            for each in found
            for kind, protocol in PROTOCOLS.items()
            if type in (0, kind) and proto in (0, protocol)
        ]

    def getnameinfo(self, address: Address, flags: int = 0) -> tuple[str, str]:
        """Replace `socket.getnameinfo`. A host's name is its node's, and the port stays numeric."""
        host, port = address[:2]
        if flags & socket.NI_NUMERICHOST:
            return host, str(port)
        return "localhost" if is_own_machine(host) else self.node_at(host) or host, str(port)


def port_number(port: str | bytes | int | None) -> int:
    """Convert 80, "80" or "http" to 80, and None to 0. The real /etc/services is not consulted."""
    port = port.decode() if isinstance(port, bytes) else port or 0
    if isinstance(port, int) or port.isdigit():
        return int(port)
    if port not in SERVICES:
        raise socket.gaierror(socket.EAI_SERVICE, "Servname not supported for ai_socktype")
    return SERVICES[port]
