"""Turn association logs into the trees and moves of a measurement.

Nodes get the names that every run uses: b1, b2, … and s1, s2, …, in the order of their own names.
"""

from __future__ import annotations

import csv
import re
from collections.abc import Iterable, Sequence
from pathlib import Path
from unicodedata import normalize

from roamcheck.checker.clock import Timeline
from roamcheck.checker.delivery import PUBLISHERS, ScriptStep
from roamcheck.checker.graphs.readers.reading import read_file
from roamcheck.checker.graphs.readers.size_limit import limit_rows
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.parsing import LimitError
from roamcheck.nodes.support.quoting import printable, show

from .rows import MAX_ROWS, Association, LineError, read_associations

MAX_DAYS = 400  # a longer log most likely mixes Unix times with times since its start
ROLES = ("broker", "publisher", "subscriber")


def read_logs(path: Path) -> dict[Path, Timeline]:
    """Return the log in a file, or the logs in a folder's CSV files. Raises UsageError."""
    files = [path]
    if path.is_dir():
        files = [*path.glob("[!.]*.[ct]sv", case_sensitive=False)]
    logs = {}
    count = 0
    for file in sorted(files, key=lambda each: natural_order(each.name)):
        name = printable(str(file))
        try:
            text = read_file(file).replace("\xa0", " ")
            limit_rows(text)
            rows = read_associations(text)
            logs[file] = timeline_of(rows)
        except LineError as error:
            raise UsageError("{}:{}: {}".format(name, *error.args)) from None
        except OSError as error:
            raise UsageError(f"{name}: cannot be read: {error.strerror}") from None
        except (ValueError, csv.Error) as error:
            raise UsageError(f"{name}: {error}") from None
        count += len(rows)
        if count > MAX_ROWS:
            raise UsageError(f"{printable(str(path))}: {LimitError.of_size(MAX_ROWS, 'rows')}")
    if not logs:
        raise UsageError(
            f"{printable(str(path))}: has no unpacked .csv file; name a log or their folder"
        )
    return logs


def natural_order(name: str) -> tuple[str, str]:
    """Return a key that sorts `Hall-2` before `Hall-10`."""
    return re.sub(r"\d+", lambda number: number[0].zfill(20), name), name


def numbered(prefix: str, names: Iterable[str]) -> dict[str, str]:
    return {name: f"{prefix}{n}" for n, name in enumerate(sorted({*names}, key=natural_order), 1)}


def with_roles(rows: Sequence[Association]) -> list[Association]:
    """Return the rows, each with its role. Without one, p1 and p2 publish, and others subscribe."""
    brokers = {row.broker for row in rows} | {row.node for row in rows if row.role == "broker"}
    has_series = any(row.node == "p3" for row in rows)  # so p1 may be a person, or a phone
    spellings: dict[tuple[bool, str], str] = {}
    client_roles: dict[str, str] = {}
    found = []
    for row in rows:
        role = row.role or ("publisher" if row.node in PUBLISHERS else "subscriber")
        if role not in ROLES:
            raise LineError(row.line, f"expected a role ({', '.join(ROLES)}), found {show(role)}")
        if not row.role and (row.node in brokers or (has_series and role == "publisher")):
            other = "broker" if row.node in brokers else role
            problem = f"{show(row.node)} may be a {other} or a subscriber"
            raise LineError(row.line, f"{problem}; say which in a fourth column, `role`")
        if role != "broker" and client_roles.setdefault(row.node, role) != role:
            problem = f"{show(row.node)} is a {role} here, but a {client_roles[row.node]} before"
            raise LineError(row.line, f"{problem}; state its role in each row")
        for is_broker, name in (role == "broker", row.node), (True, row.broker):
            plain = normalize("NFKC", name).casefold().rstrip(".")
            first = spellings.setdefault((is_broker, plain), name)
            if first != name:
                raise LineError(row.line, f"{show(name)} may be {show(first)}; spell it one way")
        found.append(row._replace(role=role))
    return found


def timeline_of(rows: Sequence[Association]) -> Timeline:
    """Return the nodes and moves that these rows, ordered by time, describe. Raises ValueError."""
    rows = with_roles(rows)
    joins = [row for row in rows if row.broker]
    moving = [row.node for row in rows if row.role == "broker"]
    brokers = numbered("b", [*moving, *(row.broker for row in joins)])
    names = {
        role: numbered(role[0], (row.node for row in joins if row.role == role))
        for role in ("publisher", "subscriber")
    } | {"broker": brokers}
    if not names["subscriber"] or rows[0].seconds == rows[-1].seconds:
        raise ValueError("needs a subscriber that joins a broker, and rows at two times or more")
    start = rows[0].seconds
    if rows[-1].seconds - start > MAX_DAYS * 86_400:
        raise LineError(rows[-1].line, f"is over {MAX_DAYS} days after line {rows[0].line}")
    # A client is at its first broker from the start, since it has to subscribe somewhere.
    clients = {
        names[row.role][row.node]: brokers[row.broker]
        for row in reversed(joins)
        if row.role != "broker"
    }
    parents: dict[str, str | None] = dict.fromkeys(brokers.values())
    at = {**parents, **clients}
    last_joins: dict[str, Association] = {}
    steps: list[tuple[float, ScriptStep]] = []
    for row in rows:
        node = names[row.role].get(row.node)
        if node is None:
            continue  # a client that only leaves
        last = last_joins.get(node)
        starts_away = row.role == "subscriber" and row.seconds == start and not row.broker
        if last and last.seconds == row.seconds and last.broker != row.broker and not starts_away:
            problem = f"line {last.line} puts {show(row.node)} at {show(last.broker)} at this time"
            raise LineError(row.line, f"{problem}; remove one row, or give finer times")
        if row.broker:
            last_joins[node] = row
        moves = moves_of(row, node, brokers.get(row.broker), at)
        if node in parents and row.seconds == start:
            parents[node] = at[node]
        else:
            steps += [(round(row.seconds - start, 6), move) for move in moves]
    roots = [broker for broker, number in brokers.items() if parents[number] is None]
    if len(roots) > 1 and any(row.role == "broker" for row in joins):
        lines = {each: row.line for row in reversed(rows) for each in (row.node, row.broker)}
        first, second = sorted(roots, key=lines.__getitem__)[:2]
        problem = f"neither {show(second)} nor {show(first)} has a parent at the log's first time"
        raise LineError(lines[second], f"{problem}; the brokers must start as one tree")
    clients = dict(sorted(clients.items()))
    return Timeline(parents, clients, steps, round(rows[-1].seconds - start, 6))


def moves_of(
    row: Association, node: str, new: str | None, at: dict[str, str | None]
) -> list[ScriptStep]:
    """Return the steps that take `node` to the broker `new`, and update its broker in `at`."""
    old = at[node]
    if row.role == "publisher" and (new != old or node not in PUBLISHERS):
        problem = f"{show(row.node)} is a publisher, but there are at most two, which cannot move"
        raise LineError(row.line, f"{problem}; if it subscribes, say so in a fourth column, `role`")
    if new == old:
        return []
    above = new
    while above and above != node:
        above = at[above]
    if above:
        raise LineError(row.line, f"{show(row.node)} joins its own subtree, at {show(row.broker)}")
    at[node] = new
    if row.role == "subscriber":
        leaving = [("detach", node, "")] if old else []
        return [*leaving, ("attach", node, new)] if new else leaving
    if new:
        return [("migrate" if old else "merge", node, new)]
    assert old
    return [("link-down", node, old)]
