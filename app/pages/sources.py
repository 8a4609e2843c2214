"""Detect that a model's files were edited while the explorer is running."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from hashlib import sha256
from pathlib import Path


def file_digests(files: Iterable[str]) -> dict[str, str]:
    """Return the SHA-256 of each file, or "" for one that cannot be read."""
    digests = {}
    for file in files:
        try:
            digests[file] = sha256(Path(file).read_bytes()).hexdigest()
        except OSError:
            digests[file] = ""
    return digests


def edit_notice(loaded: Mapping[str, str]) -> str:
    """Return a warning that names the files whose digests differ from `loaded`, or ""."""
    current = file_digests(loaded)
    edited = ", ".join(Path(file).name for file in loaded if current[file] != loaded[file])
    return edited and (
        f"{edited} changed after the model was loaded. This page still shows the old model;"
        " restart roamcheck explore to load the new one."
    )
