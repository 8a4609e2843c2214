"""Read a peers file: a TOML table of the address at which each node listens."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from ipaddress import IPv6Address
from pathlib import Path
from tomllib import TOMLDecodeError
from typing import Any

from roamcheck.nodes.errors import UsageError, why_not_text
from roamcheck.nodes.support.quoting import printable, show
from roamcheck.nodes.support.toml import MAX_TOML_BYTES, parse_toml

Address = tuple[str, int]  # host and port
EXAMPLE = 'b1 = "127.0.0.1:7001"'
HOST_NAME = re.compile(r"[\w.-]+")


def read_addresses(path: str | Path, nodes: Iterable[str]) -> dict[str, Address]:
    """Return the addresses of `nodes`. The file may list others too. Raises UsageError."""
    return read_peers_file(
        path, lambda table: {node: parse_address(node, table.get(node)) for node in nodes}
    )


def read_peers_file[Parsed](path: str | Path, parse: Callable[[dict[str, Any]], Parsed]) -> Parsed:
    """Return `parse` of the file's table. Raises UsageError, also if `parse` raises ValueError."""
    try:
        with Path(path).open(encoding="utf-8-sig") as file:
            text = file.read(MAX_TOML_BYTES + 1)  # enough for `parse_toml` to refuse it
        return parse(parse_toml(text))
    except OSError as error:
        problem = f"cannot read the peers file: {error.strerror}"
    except UnicodeDecodeError as error:
        problem = why_not_text(error.object)
    except TOMLDecodeError as error:
        problem = f"{error}; write {EXAMPLE}"
    except ValueError as error:
        problem = str(error)
    raise UsageError(printable(f"{path}: {problem}"))


def parse_address(node: str, value: object) -> Address:
    """Parse HOST:PORT, with optional brackets around an IPv6 address. Raises ValueError."""
    if value is None:
        raise ValueError(f'no address for {node}; add {node} = "127.0.0.1:7001"')
    text = value.strip() if isinstance(value, str) else ""
    if parts := re.fullmatch(r"(?:\[(.+)\]|(.+)):(\d{1,5})", text):
        host, port = normalize_host(parts[1] or parts[2]), int(parts[3])
        if host and port < 1 << 16:
            return host, port
    raise ValueError(f'{node}: expected "HOST:PORT" (port 1 to 65535), got {show(value)}')


def normalize_host(host: str) -> str | None:
    """Return the canonical spelling of a host name or IP address, or None if it is invalid."""
    try:
        if HOST_NAME.fullmatch(host):
            return host.encode("idna").decode().lower()
        return str(IPv6Address(host))
    except ValueError:
        return None


def format_address(address: Address) -> str:
    """Return an address as a peers file spells it."""
    host, port = address
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
