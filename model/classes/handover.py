"""What a search of class nodes passes to Spark executors and to a resumed search."""

from __future__ import annotations

from collections.abc import Iterable

from roamcheck.nodes.analysis.origins import top_level
from roamcheck.nodes.guards.holes import NO_SOURCE
from roamcheck.nodes.guards.purity import Guards

ADVICE_LENGTH = 24  # warnings of one kind end in the same words


class Handover:
    """The libraries that all processes must have, and the warnings that others have found."""

    def __init__(self, guards: Guards) -> None:
        namespaces = [namespace for _, namespace in guards.shared.scan.code.values()]
        self.packages = {top_level(str(namespace.get("__name__"))) for namespace in namespaces}
        self.warnings: dict[str, str] = {}  # by their ending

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
