"""Data about class nodes that a search passes to Spark executors and to a resumed search."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping
from functools import cached_property
from hashlib import sha256
from importlib.util import find_spec
from pathlib import Path

from roamcheck.checker.definitions import is_user_code
from roamcheck.checker.projects import top_level
from roamcheck.spec.errors import ModelError

from .guards import Guards
from .holes import NO_SOURCE

ADVICE_LENGTH = 24  # warnings of one kind end in the same words


class Handover:
    """The libraries that all processes must have, and the warnings that others have found."""

    def __init__(self, guards: Guards) -> None:
        namespaces = [namespace for _, namespace in guards.shared.scan.code.values()]
        self.packages = {top_level(str(namespace.get("__name__"))) for namespace in namespaces}
        self.warnings: dict[str, str] = {}  # by their ending

    @cached_property
    def libraries(self) -> dict[str, str]:
        """A hash of the Python sources of each installed package that the nodes use."""
        imported = sorted(self.packages & sys.modules.keys())
        return {
            name: package_hash(name) for name in imported if not is_user_code(sys.modules[name])
        }

    def add_warnings(self, warnings: Iterable[str]) -> None:
        """Keep the most detailed warning of each kind. Only the driver needs the user's source."""
        for text in warnings:
            if not text.startswith(NO_SOURCE.partition("{")[0]):
                known = self.warnings.get(kind := text[-ADVICE_LENGTH:], "")
                self.warnings[kind] = max(known, text, key=len)

    def merged_with(self, own: Iterable[str]) -> list[str]:
        """Return this process's warnings, followed by those of other kinds."""
        warnings = [*own]
        kinds = {text[-ADVICE_LENGTH:] for text in warnings}
        return warnings + [text for kind, text in self.warnings.items() if kind not in kinds]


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
    sources = (file.read_bytes() for file in files or [Path(spec.origin or "")] if file.is_file())
    return sha256(b"\0".join(sources)).hexdigest()[:16]
