"""Detect a file that a newer roamcheck wrote, so that it gets a clear error and is not misread."""

from __future__ import annotations

import re

from roamcheck import __version__

from .formats import (
    MARKERS,
)


def newer_version_problem(marker: object, release: object = None) -> str | None:
    """Return why a file is too new to read, or None if it is not.

    `marker` is the file's format marker and `release` the roamcheck version that wrote it, both
    as found in the file. Malformed values are left for the format's reader to report.
    """
    name, number = _parse_marker(marker)
    for supported in MARKERS:
        supported_name, supported_number = _parse_marker(supported)
        if name == supported_name and number > supported_number:
            return (
                f"written by a newer version of roamcheck (format {marker};"
                f" version {__version__} reads up to {supported})"
            )
    major, minor = parse_release(release)
    if (major, minor) > parse_release(__version__):
        return f"written by a newer version of roamcheck ({major}.{minor}; this is {__version__})"
    return None


def version_of(marker: object) -> int:
    """Return the number in a format's marker, or 0 if the marker is malformed."""
    return _parse_marker(marker)[1]


def all_versions(newest: str) -> list[str]:
    """Return the marker of each version of a format, from the first to `newest`."""
    name, number = _parse_marker(newest)
    return [f"{name}/{each}" for each in range(1, number + 1)]


def _parse_marker(marker: object) -> tuple[str, int]:
    match = re.fullmatch(r"([a-z-]+)[/ ](\d{1,9})", marker) if isinstance(marker, str) else None
    return (match[1], int(match[2])) if match else ("", 0)


def parse_release(release: object) -> tuple[int, int]:
    """Return (major, minor), or (0, 0) for a malformed version."""
    match = re.match(r"(\d{1,9})\.(\d{1,9})", release) if isinstance(release, str) else None
    return (int(match[1]), int(match[2])) if match else (0, 0)
