"""Turn the names of nodes, models and properties into file names that stay in their folder."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterable
from hashlib import sha256
from typing import Any

from roamcheck.nodes.masking import WORDS, masked
from roamcheck.nodes.support.records import record

MAX_STEM_BYTES = 200  # a file name has 255; the rest is for a hash, a number and a suffix
LOG_SUFFIX = ".ndjson"
UNSAFE = r'/\\:*?"<>|\x00-\x1f\x7f-\x9f\u2028\u2029\ud800-\udfff'  # on POSIX or Windows
# What `masked` puts in a secret's place. A stored name has it even where the variable is not set.
MASK = rf"\$\w*?(?i:{WORDS})[A-Z0-9_]*"


def safe_stem(name: str) -> str:
    """Return `name` as one readable path component. Different names may give the same one.

    A secret becomes "hidden". In a printed command, the shell would expand its mask, `$NAME`.
    """
    neutral = re.sub(MASK, "hidden", masked(name))
    return _shorten(re.sub(rf"[\s{UNSAFE}]", "-", neutral).lstrip(".") or "-")


def file_key(name: str) -> str:
    """Return a text that is equal for names that may give one file, as `A` and `a` do on macOS."""
    return unicodedata.normalize("NFD", safe_stem(name)).casefold()


def distinct_name(name: str, others: Iterable[str]) -> str:
    """Return `name`, with a hash added if it may give the same file as another name in `others`."""
    rivals = (other for other in others if other != name)
    return with_hash(name, name) if file_key(name) in map(file_key, rivals) else name


def with_hash(stem: str, identity: str) -> str:
    """Return as much of `stem` as fits in a file name, and then a hash of `identity`."""
    start = stem.encode(errors="replace")[:MAX_STEM_BYTES].decode(errors="ignore")
    return f"{start}-{sha256(identity.encode(errors='surrogatepass')).hexdigest()[:8]}"


def log_file_name(node: str) -> str:
    """Return the file name of a node's log. Percent-encoding keeps different nodes apart."""

    def encode(match: re.Match[str]) -> str:
        return "".join(f"%{byte:02X}" for byte in match[0].encode(errors="surrogatepass"))

    return _shorten(re.sub(rf"^\.|[%{UNSAFE}]", encode, node)) + LOG_SUFFIX


def _shorten(stem: str) -> str:
    """Return the stem, or, if it is too long for a file name, its start and a hash of it all."""
    if len(stem.encode()) <= MAX_STEM_BYTES:
        return stem
    return with_hash(stem[:40], stem)


@record(frozen=True, kw_only=True)
class TraceFiles:
    """How a system's traces are named and written."""

    stem: str | None  # the start of each file's name; None if traces cannot be saved
    database_name: str  # the model's subfolder in a Hypothesis example database
    # The model file that `replay` and `validate` need, or None if traces are self-contained.
    required_target: str | None
    encode: Callable[[Any], str]  # returns the contents of the file for a `Trace`
    required_protocol: str | None = None  # the file of a protocol variant, if `replay` needs one
    required_values: tuple[str, ...] = ()  # the `--set` options of that variant, as words

    def replay_options(self) -> list[str]:
        """Return what `replay` must be given; nothing if the files are self-contained."""
        required = {"--model": self.required_target, "--protocol": self.required_protocol}
        words = [word for flag, value in required.items() if value for word in (flag, value)]
        return [*words, *self.required_values]
