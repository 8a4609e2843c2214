"""Read the brokers' addresses and their tree from the peers file."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, replace
from graphlib import CycleError, TopologicalSorter
from pathlib import Path
from typing import Any

from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.quoting import show
from roamcheck.server.peers_file import EXAMPLE, Address, parse_address, read_peers_file
from roamcheck.spec.filters import NAME, NAME_RULE


@dataclass(frozen=True)
class Peers:
    """Each broker's address, and the parent of every broker but the root."""

    addresses: dict[str, Address]
    parents: dict[str, str]
    data: Path = Path("peers.data")  # the default folder of the brokers' data

    def address(self, broker: str) -> Address:
        """Return where `broker` listens. Raises UsageError."""
        if not isinstance(broker, str) or broker not in self.addresses:
            known = ", ".join(self.addresses)
            raise UsageError(f"the peers file has no broker {show(broker)}, only {known}")
        return self.addresses[broker]

    def tree_digest(self) -> str:
        """Return a hash of the tree. Brokers that disagree about the tree could form a cycle."""
        return hashlib.sha256(repr(sorted(self.parents.items())).encode()).hexdigest()[:16]


def read_peers(path: str | Path) -> Peers:
    """Read and validate a peers file. Raises UsageError."""
    peers = read_peers_file(path, parse_tree)
    return replace(peers, data=Path(path).absolute().with_name(f"{Path(path).stem}.data"))


def parse_tree(table: dict[str, Any]) -> Peers:
    parents = table.pop("parents", {})
    addresses = parse_addresses(table)
    return Peers(addresses, parse_parents(parents, list(addresses)))


def parse_addresses(table: dict[str, Any]) -> dict[str, Address]:
    if not table:
        raise ValueError(f"no brokers; write {EXAMPLE}")
    owners: dict[Address, str] = {}
    for broker, value in table.items():
        if not NAME.fullmatch(broker):
            raise ValueError(f"{show(broker)}: {NAME_RULE}")
        address = parse_address(broker, value)
        if not address[1]:
            raise ValueError(f"{broker}: expected a port that others can dial, got 0")
        if owners.setdefault(address, broker) != broker:
            raise ValueError(f"{owners[address]} and {broker} have the same address")
    return {broker: address for address, broker in owners.items()}


def parse_parents(table: Any, brokers: list[str]) -> dict[str, str]:
    """Return each broker's parent. The first broker is the root, and the default parent."""
    root, *others = brokers
    if not isinstance(table, dict):
        raise ValueError(f'parents: expected a table such as {{ b3 = "b2" }}, got {show(table)}')
    for broker in (*table, *table.values()):
        if broker not in brokers:
            raise ValueError(f"parents: {show(broker)} is not a broker listed above this table")
    if root in table:
        raise ValueError(f"parents: {root} is listed first, so it is the root and has no parent")
    try:
        TopologicalSorter({child: [parent] for child, parent in table.items()}).prepare()
    except CycleError as error:
        raise ValueError(f"parents: {', '.join(error.args[1])} is a cycle") from None
    return dict.fromkeys(others, root) | table
