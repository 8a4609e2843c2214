"""The peers file: the brokers' addresses and the tree that connects them."""

from __future__ import annotations

import hashlib
import ipaddress
import re
import tomllib
from dataclasses import dataclass
from graphlib import CycleError, TopologicalSorter
from pathlib import Path
from typing import Any

from roamcheck.server.control import Address
from roamcheck.spec.errors import UsageError
from roamcheck.spec.filters import NAME, NAME_RULE
from roamcheck.spec.quoting import printable, show

MAX_FILE_BYTES = 1 << 20
EXAMPLE = 'b1 = "127.0.0.1:7001"'
ADDRESS = re.compile(r"(\[[0-9a-fA-F:.]+\]|[\w-]{1,63}(?:\.[\w-]{1,63})*\.?):(\d{1,5})", re.ASCII)


@dataclass(frozen=True)
class Peers:
    """Each broker's address, and the parent of every broker but the root."""

    addresses: dict[str, Address]
    parents: dict[str, str]

    def address(self, broker: str) -> Address:
        """Return where `broker` listens. Raises UsageError."""
        if broker not in self.addresses:
            known = ", ".join(self.addresses)
            raise UsageError(f"the peers file has no broker {show(broker)}, only {known}")
        return self.addresses[broker]

    def tree_digest(self) -> str:
        """Identify the tree. Brokers that disagree about it could form a cycle."""
        return hashlib.sha256(repr(sorted(self.parents.items())).encode()).hexdigest()[:16]


def read_peers(path: str | Path) -> Peers:
    """Read and validate a peers file. Raises UsageError."""
    try:
        with Path(path).open("rb") as file:
            data = file.read(MAX_FILE_BYTES + 1)
        if len(data) > MAX_FILE_BYTES:
            raise ValueError(f"a peers file may have {MAX_FILE_BYTES:,} bytes")
        table = tomllib.loads(data.decode("utf-8-sig"))
        parents = table.pop("parents", {})
        addresses = parse_addresses(table)
        return Peers(addresses, parse_parents(parents, list(addresses)))
    except OSError as error:
        problem = f"cannot read the peers file: {error.strerror}"
    except UnicodeDecodeError:
        problem = "expected UTF-8 text"
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        problem = f"{error}; write {EXAMPLE}"
    except ValueError as error:
        problem = str(error)
    raise UsageError(printable(f"{path}: {problem}"))


def parse_addresses(table: dict[str, Any]) -> dict[str, Address]:
    if not table:
        raise ValueError(f"no brokers; write {EXAMPLE}")
    owners: dict[Address, str] = {}
    for broker, value in table.items():
        if not NAME.fullmatch(broker):
            raise ValueError(f"{show(broker)}: {NAME_RULE}")
        parts = ADDRESS.fullmatch(value) if isinstance(value, str) else None
        if parts is None or not 0 < int(parts[2]) < 1 << 16:
            raise ValueError(f'{broker}: expected "HOST:PORT" (port 1 to 65535), got {show(value)}')
        address = parts[1].strip("[]").lower(), int(parts[2])
        if owners.setdefault(address, broker) != broker:
            raise ValueError(f"{owners[address]} and {broker} have the same address")
    return {broker: address for address, broker in owners.items()}


def parse_parents(table: Any, brokers: list[str]) -> dict[str, str]:
    """Return the tree. The first broker is its root, and the default parent."""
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


def is_loopback(host: str) -> bool:
    """Return whether `host` is certain to be a loopback address, without resolving it."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
