"""The manifest of a checkpoint: what its search is about, and how far it has come."""

from __future__ import annotations

import json
import os
import zlib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from roamcheck.checker.files import FileError, exists
from roamcheck.checker.manifests import reject_newer
from roamcheck.checker.resume import reuse_or_archive
from roamcheck.spec.errors import (
    EngineSetupError,
)

from .store import StoreError, told

MANIFEST = "checkpoint.json"
FOLDERS = ("frontier", "visited", "tables")  # of the Spark engine


class CheckpointError(EngineSetupError):
    """A folder that cannot serve; one line."""


class Manifest:
    """The folder of a search, and what the search in it is about: values that JSON can hold, by a
    name that says what they are.
    """

    form = ""  # and its version: other searches cannot go on from it
    whose = "this version"

    def __init__(self, folder: Path, about: Mapping[str, Any], resume: bool = False) -> None:
        self.folder, self.about, self.resume = folder, json.loads(json.dumps(about)), resume

    def prepare(self) -> None:
        """Make the folder ready to be written to.  Raises StoreError."""
        self.folder.mkdir(parents=True, exist_ok=True)
        (probe := self.folder / f".{MANIFEST}.new").write_bytes(b"")
        probe.unlink()

    def begin(self) -> dict[str, Any] | None:
        """How far the search in the folder had come, if there is one to resume.

        Raises CheckpointError.
        """
        try:
            progress = self.load()
            with told(str(self.folder)):
                self.prepare()
        except StoreError as error:
            raise CheckpointError(f"{error}; name a folder that can be written to") from None
        return progress

    def load(self) -> dict[str, Any] | None:
        """Return the progress to resume from, after archiving a checkpoint of another release.

        Raises CheckpointError.
        """
        path = self.folder / MANIFEST
        if not exists(str(path)):
            return None
        try:
            marker, body = read_checkpoint(path)
            stored = body["about"]
            if marker != self.form and stored.get("version") == self.about.get("version"):
                raise CheckpointError(
                    f"{path}: not a checkpoint of {self.whose}: {self.form!r} is needed"
                )
            logs = [
                file.name for file in self.folder.glob("*.bin") if file.stem in body.get("logs", ())
            ]
            files = [*(logs if "logs" in body else FOLDERS), MANIFEST]
            is_reusable = reuse_or_archive(
                self.folder, stored, self.about, kind="checkpoint", files=files, resume=self.resume
            )
        except (FileError, StoreError) as error:
            raise CheckpointError(str(error)) from None
        return body if is_reusable else None

    def write(self, body: Mapping[str, Any], durable: bool) -> None:
        """In place of the one before, whole or not at all; `durable` waits for the disk.

        Raises StoreError.
        """
        text = dumps({"about": self.about, **body})
        with told(str(self.folder)):
            beside = self.folder / f".{MANIFEST}.new"
            with beside.open("w", encoding="utf-8") as file:
                file.write(
                    f'{{"format": {json.dumps(self.form)}, "checksum": {checksum(text)},'
                    f' "search": {text}}}\n'
                )
                file.flush()
                if durable:
                    os.fsync(file.fileno())
            beside.replace(self.folder / MANIFEST)


def checksum(text: str) -> int:
    """Of what is written."""
    return zlib.crc32(text.encode())


def dumps(body: Mapping[str, Any]) -> str:
    """As JSON, always in the same way."""
    return json.dumps(body, separators=(",", ":"))


def read_checkpoint(path: Path) -> tuple[object, dict[str, Any]]:
    """Return the format marker and the verified contents. Raises FileError or StoreError."""
    with told(str(path)):
        text = path.read_bytes()
    marker = release = None
    try:
        manifest = json.loads(text)
        marker = manifest.get("format")
        body = manifest["search"]
        release = body["about"].get("version")
        is_intact = checksum(dumps(body)) == manifest["checksum"]
    except (ValueError, KeyError, TypeError, AttributeError):
        is_intact = False
    reject_newer(path, marker, release)
    if not is_intact:
        raise FileError(f"{path}: damaged; begin anew in another folder")
    return marker, body
