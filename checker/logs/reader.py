"""The log of a node, `roamcheck-log/1`: a line of JSON for each thing that it did, in its order.

Lines are read as they are wanted, so that a log may be larger than the memory.
"""

from __future__ import annotations

import codecs
import json
import mmap
import re
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from roamcheck.checker.filenames import LOG_SUFFIX, log_file_name
from roamcheck.checker.files import FileError, detect_encoding, read_text
from roamcheck.checker.jsonlines import parse_object, without_comments
from roamcheck.model.runtime.log import DO
from roamcheck.spec.filters import show

from .marker import reject_newer_log

MOST = 4 << 30  # bytes of all logs
MAX_CONVERTED_BYTES = 256 << 20  # of a log that has to be converted in memory
RECENT = 10_000  # lines
MORE = {"do", "sends", "state", "changes"}
KEYS = {do: frozenset((*names, *MORE)) for do, names in DO.items()}


class Line(NamedTuple):
    """One."""

    number: int  # from 1
    do: str
    data: Mapping[str, Any]
    onward: int  # where the next one begins


class Log:
    """What a node did, line by line."""

    def __init__(self, path: Path, known: Mapping[str, Collection[str]]) -> None:
        self.path, self.known = path, known  # the names that there are, by key
        self.cut_short = False
        self.text = read_utf8(path)
        # A log without an `end` event is a prefix of what the node did.
        self.last_offset, last_event = find_last_event(self.text)
        self.ended = last_event.get("do") == "end"
        self.read: tuple[int, Line | None] = (-1, None)
        self.recent: dict[bytes, Mapping[str, Any]] = {}  # what lines say

    def line(self, at: int, number: int) -> Line | None:
        """The line that begins there; None where there is none.  Raises FileError."""
        if self.read[0] != at:
            self.read = at, self.next_line(at, number)
        return self.read[1]

    def next_line(self, at: int, number: int) -> Line | None:
        """The same, but for empty lines and remarks."""
        while at < len(self.text):
            end = self.text.find(b"\n", at)
            onward = len(self.text) if end < 0 else end + 1
            number += 1
            text = self.text[at:onward]
            data = self.recent.get(text)
            if data is None:
                try:
                    data = json.loads(text) if not is_blank(text) else {}
                except (ValueError, RecursionError):
                    if end < 0 and is_cut_off(text):
                        self.cut_short = True
                        return None
                    raise self.wrong(number, "no JSON", 'a line is an object, {"do": …}') from None
                data = data if self.says_something(data, number) else {}
                if len(self.recent) > RECENT:
                    self.recent.clear()
                self.recent[text] = data
            if data:
                if data["do"] == "end":
                    if at < self.last_offset:
                        raise self.wrong(number, "goes on after its end", "end is the last line")
                    return None
                return Line(number, data["do"], data, onward)
            at = onward
        return None

    def says_something(self, data: Any, number: int) -> bool:
        """It is no remark.  Raises FileError for what makes no sense."""
        if not isinstance(data, dict):
            raise self.wrong(number, "no object", 'a line is an object, {"do": …}')
        keys = without_comments(data).keys()
        if not keys:
            return False
        do = data.get("do")
        if not isinstance(do, str) or do not in DO:
            raise self.wrong(number, f"do = {show(do)}", f"there are {', '.join(DO)}")
        for key in sorted(keys - KEYS[do]):
            raise self.wrong(number, f"{key} says nothing to {do}", "begin a remark with x-")
        for key in DO[do]:
            if key not in keys:
                raise self.wrong(number, f"{do} has no {key}", f"give {', '.join(DO[do])}")
            name, there = data[key], self.known.get(key)
            outside = key == "from" and do == "take" and name is None
            if key == "message" or outside:
                continue
            if not isinstance(name, str) or (there is not None and name not in there):
                raise self.wrong(number, f"{key} = {show(name)}", "the scenario has no such")
        for key in MORE & keys - {"do"}:
            if not isinstance(data[key], dict):
                raise self.wrong(number, f"{key} = {show(data[key])}", "an object is meant")
        return True

    def wrong(self, number: int, what: str, hint: str) -> FileError:
        """Bad input, and where it is."""
        return FileError(f"{self.path.name}:{number}: {what}; {hint}")


def read_utf8(path: Path) -> bytes | mmap.mmap:
    """Return a log as UTF-8 with LF or CRLF line endings, memory-mapped if it is stored so."""
    try:
        if not path.stat().st_size:
            return b""
        with path.open("rb") as file:
            data = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)
        if detect_encoding(path) == "utf-8" and not re.match(rb"[^\r\n]*\r+[^\r\n]", data):
            return data
    except OSError as error:
        raise FileError(f"{path}: cannot be read: {error.strerror}") from None
    return read_text(str(path), MAX_CONVERTED_BYTES).encode()


def is_blank(line: bytes) -> bool:
    return not line.removeprefix(codecs.BOM_UTF8).decode(errors="replace").strip()


def is_cut_off(line: bytes) -> bool:
    """Return whether invalid JSON may be the start of one event, and does not hide whole ones."""
    text = line.decode("utf-8-sig", errors="replace").strip().rstrip("\0")
    try:
        json.JSONDecoder().raw_decode(text)
    except (ValueError, RecursionError):
        return text[:1] in ("{", "")
    return False


def find_last_event(text: bytes | mmap.mmap) -> tuple[int, Mapping[str, Any]]:
    """Return the offset and keys of the last line that is neither blank nor only comments."""
    end = len(text)
    while end > 0:
        start = text.rfind(b"\n", 0, end) + 1
        data = {} if is_blank(line := text[start:end]) else parse_object(line)
        if data is None or without_comments(data):
            return start, data or {}
        end = start - 1
    return 0, {}


def read_logs(folder: Path, known: Mapping[str, Collection[str]]) -> dict[str, Log]:
    """The logs of a folder, by node.  Raises FileError."""
    paths = sorted(path for path in folder.glob("*") if path.suffix.lower() == LOG_SUFFIX)
    if not paths:
        raise FileError(f"{folder}: no logs; each node writes its own, NAME.ndjson")
    for path in paths:
        if not path.is_file():
            raise FileError(f"{path.name}: is no regular file; each log is one")
        reject_newer_log(path)
    if (size := sum(path.stat().st_size for path in paths)) > MOST:
        raise FileError(f"{folder}: {size:,} bytes of logs; at most {MOST:,} are read")
    nodes = {log_file_name(node): node for node in known["by"]}
    logs: dict[str, Log] = {}
    for path in paths:
        node = nodes.get(path.stem + LOG_SUFFIX, path.stem)  # an unencoded name is accepted too
        if node not in known["by"]:
            raise FileError(f"{path.name}: the scenario has no {node}")
        if node in logs:
            raise FileError(
                f"{path.name}: {logs[node].path.name} is also a log of {node}; keep one"
            )
        logs[node] = Log(path, known)
    return logs
