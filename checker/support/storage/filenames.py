"""Turn the names of nodes, models and properties into file names that stay in their folder."""

from __future__ import annotations

import re
from collections.abc import Callable
from hashlib import sha256
from typing import Any

from roamcheck.nodes.support.records import record

MAX_STEM_BYTES = 200
LOG_SUFFIX = ".ndjson"
UNSAFE = r'/\\:*?"<>|\x00-\x1f\x7f-\x9f\u2028\u2029\ud800-\udfff'  # on POSIX or Windows


def safe_stem(name: str) -> str:
    """Return `name` as one readable path component. Different names may give the same one."""
    return _shorten(re.sub(rf"[\s{UNSAFE}]", "-", name).lstrip(".") or "-")


def log_file_name(node: str) -> str:
    """Return the file name of a node's log. Percent-encoding keeps different nodes apart."""

    def encode(match: re.Match[str]) -> str:
        return "".join(f"%{byte:02X}" for byte in match[0].encode(errors="surrogatepass"))

    return _shorten(re.sub(rf"^\.|[%{UNSAFE}]", encode, node)) + LOG_SUFFIX


def _shorten(stem: str) -> str:
    """Return the stem, or, if it is too long for a file name, its start and a hash of it all."""
    if len(stem.encode()) <= MAX_STEM_BYTES:
        return stem
    return f"{stem[:40]}-{sha256(stem.encode()).hexdigest()[:8]}"


@record(frozen=True, kw_only=True)
class TraceFiles:
    """How a system's traces are named and written."""

    stem: str | None  # the start of each file's name; None if traces cannot be saved
    database_name: str  # the model's subfolder in a Hypothesis example database
    # The model file that `replay` and `validate` need, or None if traces are self-contained.
    required_target: str | None
    encode: Callable[[Any], str]  # returns the contents of the file for a `Trace`
    required_protocol: str | None = None  # the file of a protocol variant, if `replay` needs one

    def replay_options(self) -> list[str]:
        """Return what `replay` must be given; nothing if the files are self-contained."""
        required = {"--model": self.required_target, "--protocol": self.required_protocol}
        return [word for flag, value in required.items() if value for word in (flag, value)]
