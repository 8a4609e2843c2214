"""Hash roamcheck's own sources, to detect checkpoints, sweeps and executors of another version."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from hashlib import sha256
from importlib.resources import files
from importlib.resources.abc import Traversable

from roamcheck import __version__
from roamcheck.native.sources import is_source as is_native_source
from roamcheck.nodes.module_roles import VERDICT_PACKAGES


@cache
def digest(*packages: str) -> str:
    """Return 16 hex digits of a SHA-256 over the packages' source files, which may be zipped."""
    hasher = sha256()
    for package in packages:
        for name, content in sorted(source_files(files(package), package)):
            hasher.update(f"{name} {len(content)}\n".encode() + content)
    return hasher.hexdigest()[:16]


def source_files(folder: Traversable, name: str) -> Iterator[tuple[str, bytes]]:
    """Yield the path and contents of each Python, Cython and C file below `folder`."""
    for entry in folder.iterdir():
        if entry.is_dir():
            yield from source_files(entry, f"{name}/{entry.name}")
        elif entry.name.endswith(".py") or is_native_source(entry.name):
            yield f"{name}/{entry.name}", entry.read_bytes()


def version() -> str:
    """Return the release number with a hash of all the code that can affect a stored result."""
    return f"{__version__}, sources {digest(*VERDICT_PACKAGES)}"
