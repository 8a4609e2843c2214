"""The log of a node, `roamcheck-log/1`: a line of JSON for each thing that it did, in its order.

Lines are read as they are wanted, so that a log may be larger than the memory.
"""

from __future__ import annotations

import json
import mmap
from collections.abc import Container, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from roamcheck.checker.files import FileError
from roamcheck.model.heard import DO
from roamcheck.spec.filters import show

from .marker import reject_newer_log

MOST = 4 << 30  # bytes of all logs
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

    def __init__(self, path: Path, known: Mapping[str, Container[str]]) -> None:
        self.path, self.known = path, known  # the names that there are, by key
        self.cut_short = False
        with open(path, "rb") as file:
            empty = not path.stat().st_size
            self.text: Any = b"" if empty else mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)
        last = self.text[self.text.rfind(b"\n", 0, max(0, len(self.text) - 1)) + 1 :]
        self.ended = b"".join(last.split()) == b'{"do":"end"}'  # or it is the beginning of a log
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
                    data = json.loads(text) if text.strip() else {}
                except (ValueError, RecursionError):
                    if end < 0:
                        self.cut_short = True
                        return None
                    raise self.wrong(number, "no JSON", 'a line is an object, {"do": …}') from None
                data = data if self.says_something(data, number) else {}
                if len(self.recent) > RECENT:
                    self.recent.clear()
                self.recent[text] = data
            if data:
                if data["do"] == "end":
                    if self.text[onward:].strip():
                        raise self.wrong(number, "goes on after its end", "end is the last line")
                    return None
                return Line(number, data["do"], data, onward)
            at = onward
        return None

    def says_something(self, data: Any, number: int) -> bool:
        """It is no remark.  Raises FileError for what makes no sense."""
        if not isinstance(data, dict):
            raise self.wrong(number, "no object", 'a line is an object, {"do": …}')
        keys = {key for key in data if not key.startswith("x-")}
        if not keys:
            return False
        do = data.get("do")
        if not isinstance(do, str) or do not in DO:
            raise self.wrong(number, f"do = {show(do)}", f"there are {', '.join(DO)}")
        for key in keys - KEYS[do]:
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


def read_logs(folder: Path, known: Mapping[str, Container[str]]) -> dict[str, Log]:
    """The logs of a folder, by node.  Raises FileError."""
    paths = sorted(folder.glob("*.ndjson"))
    if not paths:
        raise FileError(f"{folder}: no logs; each node writes its own, NAME.ndjson")
    for path in paths:
        if not path.is_file():
            raise FileError(f"{path.name}: is no regular file; each log is one")
        reject_newer_log(path)
    if (size := sum(path.stat().st_size for path in paths)) > MOST:
        raise FileError(f"{folder}: {size:,} bytes of logs; at most {MOST:,} are read")
    for path in paths:
        if path.stem not in known["by"]:
            raise FileError(f"{path.name}: the scenario has no {path.stem}")
    return {path.stem: Log(path, known) for path in paths}
