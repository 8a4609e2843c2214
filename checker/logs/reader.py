"""Read the logs that real nodes have written, so that they can be compared with the model.

A log has one JSON line per event, in the node's own order. Files are memory-mapped and parsed on
demand, so a log may be larger than memory.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping
from math import isfinite
from pathlib import Path
from typing import Any, NamedTuple

from roamcheck.checker.support.storage.filenames import LOG_SUFFIX, log_file_name
from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.support.storage.jsonlines import parse_object, without_comments
from roamcheck.model.runtime.log import ACTION_KEYS, CONNECTION_HANDLERS
from roamcheck.nodes.errors import why_not_text
from roamcheck.nodes.guards.external import SERVED_CLOCKS
from roamcheck.nodes.support.parsing import LimitError, parse_json
from roamcheck.nodes.support.quoting import show

from .lines import LogFile
from .marker import reject_newer_log

MAX_TOTAL_BYTES = 4 << 30
MAX_CACHED_LINES = 10_000
MAX_CACHED_LINE_BYTES = 1 << 16
COMMON_KEYS = {"do", "sends", "state", "changes"}
KEYS = {do: frozenset((*names, *COMMON_KEYS)) for do, names in ACTION_KEYS.items()}
KEYS |= {do: KEYS[do] | {"connection"} for do in CONNECTION_HANDLERS}
KEYS |= {do: KEYS[do] | {"clock"} for do in KEYS.keys() - {"end"}}
KEYS["read"] = frozenset({"do", "clock"})


class LogLine(NamedTuple):
    """One event of a log."""

    number: int  # from 1
    do: str
    data: Mapping[str, Any]
    next_offset: int


class NodeLog:
    """One node's log, with access by byte offset."""

    def __init__(self, path: Path, valid_names: Mapping[str, Collection[str]]) -> None:
        """Open the log. `valid_names` gives the names that each key of a line may have as value."""
        self.path = path
        self.valid_names = valid_names  # by JSON key
        # Set once an incomplete last line has been skipped.
        self.is_truncated = False
        self.file = LogFile(path)
        self.text = self.file.text
        # The last event shows whether the log is complete (`end`) or may have been cut off.
        self.last_offset, last_event = find_last_event(self.file)
        self.ended = last_event.get("do") == "end"
        self.last_read: tuple[int, LogLine | None] = (-1, None)  # offset and result of `line`
        self.parsed: dict[bytes, Mapping[str, Any]] = {}  # by text, since lines often repeat

    def line(self, offset: int, number: int) -> LogLine | None:
        """Return the first event from `offset` on, or None at the end. Raises FileError.

        `number` is the number of the line before that offset.
        """
        if self.last_read[0] != offset:
            self.last_read = offset, self.next_line(offset, number)
        return self.last_read[1]

    def lines(self, with_readings: bool = False) -> Iterator[LogLine]:
        line = self.next_line(0, 0, with_readings)
        while line is not None:
            yield line
            line = self.next_line(line.next_offset, line.number, with_readings)

    def next_line(self, offset: int, number: int, with_readings: bool = False) -> LogLine | None:
        """Parse the first event from byte `offset` on, skipping blank lines and comments.

        `number` is the number of the line before that offset. Return None at the `end` event, at
        the end of the file, or at a last line that was only partly written. Raises FileError.
        A `read` line is no step, and is returned only `with_readings`.
        """
        while offset < len(self.text):
            text = self.file.line_from(offset)
            next_offset = offset + len(text)
            number += 1
            data = self.parsed.get(text)
            if data is None:
                try:
                    line = text.decode("utf-8-sig")
                    data = parse_json(line) if line.strip() else {}
                except LimitError as error:
                    raise FileError(f"{self.path.name}:{number}: the line {error}") from None
                except ValueError as error:
                    # A last line without a newline may be half written, if the node was killed.
                    if not text.endswith(b"\n") and is_cut_off(text):
                        self.is_truncated = True
                        return None
                    if isinstance(error, UnicodeDecodeError):
                        raise FileError(
                            f"{self.path.name}:{number}: {why_not_text(text)}"
                        ) from None
                    raise self.error(number, "invalid JSON", 'expected {"do": …}') from None
                # A blank line or a comment becomes {}, which is skipped below.
                data = data if self.validate_event(data, number) else {}
                if len(self.parsed) > MAX_CACHED_LINES:
                    self.parsed.clear()
                if len(text) <= MAX_CACHED_LINE_BYTES:
                    self.parsed[text] = data
            if data and (with_readings or data["do"] != "read"):
                if data["do"] == "end":
                    if offset < self.last_offset:  # where the last event starts
                        raise self.error(number, "events follow `end`", "it must be the last line")
                    return None
                return LogLine(number, data["do"], data, next_offset)
            offset = next_offset
        return None

    def validate_event(self, data: Any, number: int) -> bool:
        """Return True for an event and False for a comment. Raises FileError if it is malformed."""
        if not isinstance(data, dict):
            raise self.error(number, "not a JSON object", 'expected {"do": …}')
        keys = without_comments(data).keys()
        if not keys:
            return False
        # "do" names the kind of event. ACTION_KEYS has its required keys, and KEYS all allowed
        # ones.
        do = data.get("do")
        if not isinstance(do, str) or do not in ACTION_KEYS:
            raise self.error(
                number, f"do = {show(do)}", f"expected one of {', '.join(ACTION_KEYS)}"
            )
        if unknown := keys - KEYS[do]:
            key = min(unknown)
            raise self.error(number, f"unknown key {key} for {do}", "prefix your own keys with x-")
        for key in ACTION_KEYS[do]:
            if key not in keys:
                raise self.error(
                    number, f"{do} lacks the key {key}", f"it requires {', '.join(ACTION_KEYS[do])}"
                )
            name = data[key]
            allowed = self.valid_names.get(key)
            # A message that the environment injects has no sender. Messages and actions are
            # arbitrary data; every other required key holds a name.
            is_injected = key == "from" and do == "take" and name is None
            if key in ("message", "action", "clock") or is_injected:
                continue
            if not isinstance(name, str) or (allowed is not None and name not in allowed):
                raise self.error(number, f"{key} = {show(name)}", "the model has no such name")
        for key in COMMON_KEYS & keys - {"do"}:
            if not isinstance(data[key], dict):
                raise self.error(number, f"{key} = {show(data[key])}", "expected an object")
        connection = data.get("connection")
        if connection is not None and (type(connection) is not int or connection < 0):
            raise self.error(
                number, f"connection = {show(connection)}", "expected a non-negative integer"
            )
        clock = data.get("clock", [])
        for reading in clock if isinstance(clock, list) else [clock]:
            if not is_reading(reading):
                hint = f'expected pairs like [["time", 1.5]], for {", ".join(SERVED_CLOCKS)}'
                raise self.error(number, f"clock has {show(reading)}", hint)
        return True

    def error(self, number: int, problem: str, hint: str) -> FileError:
        return FileError(f"{self.path.name}:{number}: {problem}; {hint}")


def is_reading(data: Any) -> bool:
    match data:
        case [str(name), float(value)]:
            return name in SERVED_CLOCKS and not name.endswith("_ns") and isfinite(value)
        case [str(name), value]:
            return name in SERVED_CLOCKS and type(value) is int and value.bit_length() <= 64
    return False


def is_cut_off(line: bytes) -> bool:
    """Return whether a line of invalid JSON may be a half-written event, and so can be skipped."""
    text = line.decode("utf-8-sig", errors="replace").strip().rstrip("\0")
    try:
        # If the line begins with a whole JSON value, this succeeds, and the line must not be
        # skipped.
        json.JSONDecoder().raw_decode(text)
    except ValueError, RecursionError:
        return text[:1] in ("{", "")
    return False


def find_last_event(file: LogFile) -> tuple[int, Mapping[str, Any]]:
    """Return the offset and keys of the last line that is neither blank nor only comments."""
    text = file.text
    end = len(text)
    while end > 0:
        start = file.line_start(end)
        line = text[start:end].decode("utf-8-sig", errors="replace")  # `next_line` reports errors
        data = parse_object(line) if line.strip() else {}
        # None is a line that is no JSON object. It counts as the last line, with no keys.
        if data is None or without_comments(data):
            return start, data or {}
        end = start - 1
    return 0, {}


def read_logs(folder: Path, valid_names: Mapping[str, Collection[str]]) -> dict[str, NodeLog]:
    """Return the logs in `folder`, by node. Raises FileError.

    `valid_names` gives the names that each key of a line may have as its value. Those of the key
    "by" are all the nodes.
    """
    paths = sorted(path for path in folder.glob("*") if path.suffix.lower() == LOG_SUFFIX)
    # A node without a log may do anything, so skipping a.ndjson.gz could hide a mismatch.
    for path in sorted(folder.glob(f"[!.]*{LOG_SUFFIX}.*", case_sensitive=False)):
        if path not in paths and not path.with_suffix("").exists():
            raise FileError(f"{path}: is a compressed or renamed log; restore {path.stem}")
    if not paths:
        raise FileError(f"{folder}: no logs found; expected one NODE.ndjson per node")
    for path in paths:
        if not path.is_file():
            raise FileError(f"{path.name}: a log must be a regular file")
    if (size := sum(path.stat().st_size for path in paths)) > MAX_TOTAL_BYTES:
        raise FileError(f"{folder}: {size:,} bytes of logs; at most {MAX_TOTAL_BYTES:,} are read")
    nodes = {log_file_name(node): node for node in valid_names["by"]}
    logs: dict[str, NodeLog] = {}
    for path in paths:
        reject_newer_log(path)
    for path in paths:
        node = nodes.get(path.stem + LOG_SUFFIX, path.stem)  # an unencoded name is accepted too
        if node not in valid_names["by"]:
            raise FileError(f"{path.name}: the model has no node {node}")
        if node in logs:
            raise FileError(
                f"{path.name}: {logs[node].path.name} is also a log of {node}; keep one"
            )
        logs[node] = NodeLog(path, valid_names)
    return logs
