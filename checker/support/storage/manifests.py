"""Read and write manifests: JSON files that state the format and version of a folder's data."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from roamcheck.model.support.format_versions import newer_version_problem
from roamcheck.model.support.formats import UPGRADE_HINT
from roamcheck.nodes.support.parsing import parse_json
from roamcheck.nodes.support.quoting import printable, show

from .files import MAX_MANIFEST_BYTES, FileError, exists, read_text
from .writing import write_file


class NewerVersionError(FileError):
    """A file was written by a newer roamcheck, and must be neither used nor modified."""


def reject_newer(path: Path, marker: object, release: object = None) -> None:
    """Raise NewerVersionError if the format marker or the release found in `path` is too new."""
    if problem := newer_version_problem(marker, release):
        raise NewerVersionError(f"{printable(str(path))}: {problem}; {UPGRADE_HINT}")


def read_manifest(path: Path, marker: str, *, unmarked_ok: bool = False) -> dict[str, Any] | None:
    """Return the JSON object in `path`, or None if there is no such file.

    Raises FileError unless its "format" is `marker`, or is absent and `unmarked_ok` is set.
    """
    if not exists(str(path)):
        return None
    text = read_text(str(path), MAX_MANIFEST_BYTES)
    try:
        manifest = parse_json(text)
    except ValueError as error:
        raise FileError(f"{path}: cannot be read: {error}; name another folder") from None
    if not isinstance(manifest, dict):
        raise FileError(f"{path}: expected a JSON object in the format {marker}")
    stored_marker = manifest.get("format", marker if unmarked_ok else None)
    reject_newer(path, stored_marker, manifest.get("version"))
    if stored_marker != marker:
        raise FileError(
            f"{path}: expected the format {marker}, got {show(stored_marker)}; name another folder"
        )
    return manifest


def write_manifest(path: Path, manifest: Mapping[str, object]) -> None:
    """Write `manifest` atomically. Raises FileError."""
    write_file(path, json.dumps(manifest, indent=1, ensure_ascii=False) + "\n")
