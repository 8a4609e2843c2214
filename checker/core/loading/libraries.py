"""Verify that all Spark processes have the same version of each package that a model uses.

The driver hashes the packages' sources, and each executor compares its own hashes with them.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping
from importlib.util import find_spec
from pathlib import Path

from roamcheck.nodes.analysis.origins import is_user_code
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.support.hashing import text_hash


def library_hashes(packages: Iterable[str]) -> dict[str, str]:
    """Return the hash of each top-level package that is imported and is not the user's own."""
    imported = sorted(sys.modules.keys() & packages)
    return {name: package_hash(name) for name in imported if not is_user_code(sys.modules[name])}


def require_libraries(expected: Mapping[str, str]) -> None:
    """Raise ModelError unless this executor's packages have the driver's hashes."""
    for name, source_hash in expected.items():
        if package_hash(name) != source_hash:
            raise ModelError(f"an executor lacks the driver's version of {name}; install it there")


def package_hash(name: str) -> str:
    """Hash the Python sources of a top-level package. Return "" if it is not installed."""
    try:
        spec = find_spec(name)
    except ValueError:  # a module that was created at run time
        return ""
    if spec is None:
        return ""
    folders = map(Path, spec.submodule_search_locations or ())
    files = [file for folder in folders for file in sorted(folder.rglob("*.py"))]
    # A single-file module has no folders, so its own file (`origin`) is hashed.
    sources = (file.read_bytes() for file in files or [Path(spec.origin or "")] if file.is_file())
    return text_hash(b"\0".join(sources))[:16]
