"""Read and write `checkpoint.json`, from which an interrupted search resumes.

This file, the *manifest*, records the inputs of the search and the progress made.
"""

from __future__ import annotations

import json
import zlib
from collections.abc import Iterable, Mapping
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any

from roamcheck.checker.support.storage.files import (
    MAX_MANIFEST_BYTES,
    FileError,
    exists,
    read_bytes,
)
from roamcheck.checker.support.storage.manifests import reject_newer
from roamcheck.checker.support.storage.resume import reuse_or_archive
from roamcheck.checker.support.storage.writing import atomic_file
from roamcheck.nodes.errors import EngineSetupError
from roamcheck.nodes.guards.data_files import data_file_hashes
from roamcheck.nodes.support.parsing import parse_json

from .store import StoreError, as_store_error

MANIFEST = "checkpoint.json"
DATA_FILES = "data files"
FOLDERS = ("frontier", "visited", "tables")  # where the Spark engine keeps its checkpoint data
LOGS = ("parents", "steps", "degrees", "edges", "full")  # the compiled engine's files NAME.bin


class CheckpointError(EngineSetupError):
    """The checkpoint folder is unwritable, damaged or from a different search."""


class Manifest:
    """Reads and writes a checkpoint's manifest. `about` holds the search's inputs as JSON."""

    format_name = ""  # includes the version; other formats cannot be resumed
    owner_description = "--engine tabled and this version"

    def __init__(self, folder: Path, about: Mapping[str, Any], resume: bool = False) -> None:
        self.folder = folder
        self.about = json.loads(json.dumps(about))  # as JSON would return it, for comparison
        self.resume = resume

    def inputs(self, earlier_files: Iterable[str] = ()) -> dict[str, Any]:
        """Return `about`, and the files that the model has read, as a handler may at any depth."""
        return {**self.about, DATA_FILES: data_file_hashes(earlier_files)}

    def prepare(self) -> None:
        """Create the folder and verify that it is writable. Raises OSError or StoreError."""
        self.folder.mkdir(parents=True, exist_ok=True)
        TemporaryFile(dir=self.folder).close()

    def begin(self) -> dict[str, Any] | None:
        """Prepare the folder and return the saved progress, if any. Raises CheckpointError."""
        try:
            progress = self.load()
            with as_store_error(str(self.folder)):
                self.prepare()
        except StoreError as error:
            raise CheckpointError(f"{error}; pass a writable folder to --checkpoint") from None
        return progress

    def load(self) -> dict[str, Any] | None:
        """Return the saved progress of the search, or None if it must start from the beginning.

        None means that the folder has no checkpoint, or had one of another release, which is now
        archived. Raises CheckpointError if the checkpoint is damaged or cannot be resumed.
        """
        path = self.folder / MANIFEST
        if not exists(str(path)):
            return None
        try:
            marker, body = read_checkpoint(path)
            stored = body["about"]
            # The same release but a different format means that another engine wrote the file.
            if marker != self.format_name and stored.get("version") == self.about.get("version"):
                raise CheckpointError(
                    f"{path}: not a checkpoint of {self.owner_description}: expected format"
                    f" {self.format_name!r}, got {marker!r}; use the engine that wrote it or"
                    " another folder"
                )
            # The files to archive with the manifest: the compiled engine's logs, or Spark's
            # folders.
            if "logs" in body:
                data = [
                    file.name for file in self.folder.glob("*.bin") if file.stem in body["logs"]
                ]
            else:
                data = [*FOLDERS]
            files = [*data, MANIFEST]
            current = self.inputs(stored.get(DATA_FILES, ()))
            is_reusable = reuse_or_archive(
                self.folder, stored, current, kind="checkpoint", files=files, resume=self.resume
            )
        except (FileError, StoreError) as error:
            raise CheckpointError(str(error)) from None
        return body if is_reusable else None

    def is_stored(self) -> bool:
        """Return whether the folder holds a checkpoint, of whatever search."""
        return (self.folder / MANIFEST).exists()

    def write(self, body: Mapping[str, Any], durable: bool) -> None:
        """Replace the manifest atomically, with fsync if `durable`. Raises StoreError."""
        text = dumps({"about": self.inputs(), **body})
        head = f'"format": {json.dumps(self.format_name)}, "checksum": {checksum(text)}'
        path = self.folder / MANIFEST
        with as_store_error(str(self.folder)), atomic_file(path, durable, private=True) as file:
            file.write(f'{{{head}, "search": {text}}}\n'.encode())


def checksum(text: str) -> int:
    return zlib.crc32(text.encode())


def dumps(body: Mapping[str, Any]) -> str:
    """Serialize `body` in the fixed JSON form that the checksum covers."""
    return json.dumps(body, separators=(",", ":"))


def read_checkpoint(path: Path) -> tuple[object, dict[str, Any]]:
    """Return the format marker and the verified contents. Raises FileError."""
    text = read_bytes(str(path), MAX_MANIFEST_BYTES)
    marker = release = None
    try:
        manifest = parse_json(text)
        marker = manifest.get("format")
        body = manifest["search"]
        release = body["about"].get("version")
        is_intact = checksum(dumps(body)) == manifest["checksum"]
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        is_intact = False
    # Check the release first: a newer release's manifest may only look damaged.
    reject_newer(path, marker, release)
    if not is_intact:
        raise FileError(f"{path}: damaged; start again in another folder")
    return marker, body
