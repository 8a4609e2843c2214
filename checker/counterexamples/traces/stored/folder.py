"""Name trace files so that traces of different models never overwrite each other."""

from __future__ import annotations

from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Any

from roamcheck.checker.support.storage.filenames import file_key, safe_stem
from roamcheck.checker.support.storage.files import FileError, read_text
from roamcheck.checker.support.storage.jsonlines import content_lines, parse_object
from roamcheck.checker.support.storage.writing import write_text

if TYPE_CHECKING:
    from roamcheck.checker.counterexamples.traces.trace import Trace


# The header fields, in either format, that say which model and property a trace belongs to.
IDENTITY = (
    *("format", "property", "scenario", "protocol", "readings", "assumptions"),
    *("network", "origin", "set", "world", "losses", "keyed_losses"),
)


def read_header(text: str) -> dict[str, Any]:
    """Return the header of a trace file, or {} if it has none."""
    _, line = next(content_lines(text), (1, ""))
    return parse_object(line) or {}


def variant_name(header: dict[str, Any]) -> object:
    variant = header.get("variant")
    return variant.get("name") if isinstance(variant, dict) else variant


class TraceFolder:
    """Writes STEM.jsonl, or STEM.2.jsonl and so on where that name is taken.

    The only file that it replaces is an earlier command's trace of the same model and property.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        self.written: dict[Path, Trace] = {}  # the traces saved so far, by file

    def save(self, trace: Trace, stem: str, is_final: bool = True) -> Path:
        """Write the trace and return its path. Raises FileError.

        If `is_final` is false, the next trace of the same model and property replaces this file.
        """
        path = self.write(trace.dumps(), stem)
        if is_final:
            self.written[path] = trace
        return path

    def write(self, text: str, stem: str) -> Path:
        """Write the text of a trace file, and return its path. Raises FileError."""
        stem = safe_stem(stem)
        names = (f"{stem}.jsonl" if n == 1 else f"{stem}.{n}.jsonl" for n in count(1))
        path = next(self.path / name for name in names if self.is_free(self.path / name, text))
        write_text(path, text)
        return path

    def is_free(self, path: Path, text: str) -> bool:
        """Return whether `path` is unused, or has an old trace of `text`'s model and property."""
        if file_key(path.name) in (file_key(each.name) for each in self.written):
            return False
        if not path.is_file():
            return True
        from roamcheck.model.support.format_versions import newer_version_problem

        try:
            old, new = read_header(read_text(str(path))), read_header(text)
        except FileError:
            return False
        # Never overwrite a file that is no trace, or that a newer release wrote.
        if "format" not in old or newer_version_problem(old["format"], old.get("version")):
            return False
        if variant_name(old) != variant_name(new):
            return False
        return all(old[key] == new.get(key) for key in IDENTITY if key in old)
