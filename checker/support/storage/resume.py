"""Decide whether `--resume` may continue from the results stored in a folder.

Results are reused only by the release that computed them, for the same model and options. Files of
another release are moved to a subfolder, where they stay readable.
"""

from __future__ import annotations

import json
import logging
import re
from collections.abc import Mapping, Sequence
from pathlib import Path

from .files import FileError
from .generated import move_aside

LOG = logging.getLogger("roamcheck")
MAX_VALUE_WIDTH = 80
SOURCES = "source SHA-256"  # the key of the hashes of a model's modules
# The key of the hash of a variant, such as "mft-pubsub+mine". That hash covers bytecode, so it
# depends on Python's version too.
VARIANT_CHECKSUM = re.compile(r"checksum of ([\w-]+\+[\w.-]+)")


def reuse_or_archive(
    folder: Path,
    stored: Mapping[str, object],
    current: Mapping[str, object],
    *,
    kind: str,
    files: Sequence[str],
    resume: bool,
) -> bool:
    """Return True if the results in `folder` can be reused, False if they have been archived.

    `stored` and `current` hold everything that the results depend on, with the release under
    "version". `kind` names the results in messages. `files` are the entries of the folder that
    belong to them, the manifest last. The caller has already rejected a newer version.

    Raises FileError without `resume`, or if the model or the options differ.
    """
    if stored.get("version") != current.get("version"):
        if not resume:
            raise FileError(
                f"{folder}: holds the {kind} of another release of roamcheck; pass --resume to"
                " move it to a subfolder and start again, or name another folder"
            )
        LOG.warning(
            "note: %s was written by another release of roamcheck; its results are not reused"
            " and have been moved to %s",
            folder,
            move_aside(folder, files),
        )
        return False
    require_resumable(folder, stored, current, kind=kind, resume=resume)
    return True


def require_resumable(
    folder: Path | str,
    stored: Mapping[str, object],
    current: Mapping[str, object],
    *,
    kind: str,
    resume: bool,
) -> None:
    """Raise FileError without `resume`, or if the model or the options differ.

    `stored` holds the inputs of the results in `folder`, and `current` those of this run. `kind`
    names the results in messages, such as "sweep". The entry SOURCES has a hash for each module of
    the model.
    """
    if difference := _first_difference(stored, current):
        if difference.startswith(SOURCES) and (edits := _describe_edits(stored, current)):
            raise FileError(
                f"{folder}: {edits} since this {kind} was saved, so it cannot be resumed; undo the"
                " edit or name another folder"
            )
        raise FileError(f"{folder}: holds another {kind} ({difference}); name another folder")
    if not resume:
        raise FileError(
            f"{folder}: holds this {kind} already; pass --resume to continue it, or name another"
            " folder"
        )


def _describe_edits(stored: Mapping[str, object], current: Mapping[str, object]) -> str:
    """Return which modules of the model have changed, been added or been removed."""
    old, new = stored.get(SOURCES), current.get(SOURCES)
    if not isinstance(old, dict) or not isinstance(new, dict):
        return ""
    edits = []
    for name in sorted(old | new):
        if old.get(name) != new.get(name):
            verb = "been added" if name not in old else "changed" if name in new else "been removed"
            subject = "the scenario" if current.get("scenario") else f"module {name}"
            if current.get("scenario") and name == "variant" and verb == "changed":
                subject = "the variant, or Python's version,"
            edits.append(f"{subject} has {verb}")
    return " and ".join(edits)


def _first_difference(stored: Mapping[str, object], current: Mapping[str, object]) -> str | None:
    """Describe the first key, possibly nested, whose values differ; None if there is none."""
    for key in {**current, **stored}:
        old, new = stored.get(key), current.get(key)
        if old == new:
            continue
        if isinstance(old, dict) and isinstance(new, dict):
            return f"{key}: {_first_difference(old, new)}"
        if old and new and (variant := VARIANT_CHECKSUM.fullmatch(key)):
            return f"the variant {variant[1]}, or Python's version, has changed"
        if key.endswith("s") and (isinstance(old, list) or isinstance(new, list)):
            return f"its {key} are {_abbreviate(old)}, here they are {_abbreviate(new)}"
        return f"its {key} is {_abbreviate(old)}, here it is {_abbreviate(new)}"
    return None


def _abbreviate(value: object) -> str:
    text = json.dumps(value, ensure_ascii=False)
    return text if len(text) <= MAX_VALUE_WIDTH else f"{text[: MAX_VALUE_WIDTH - 1]}…"
