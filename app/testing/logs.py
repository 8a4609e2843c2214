"""Assertions about logs: `roamcheck.log("runs.d/0003").is_a_run().holds("delivered")`."""

from __future__ import annotations

from functools import cached_property
from pathlib import Path
from typing import Self

import pytest

from roamcheck.app import api
from roamcheck.checker.loading.loader import Target
from roamcheck.checker.logs.validation import Conformance, ValidationResult
from roamcheck.checker.result import PropertyName, property_name
from roamcheck.checker.verdicts.failures import NO_EXCEPTION

from .assertions import call_or_fail, fail


class LogAssertions:
    """Assertions about a folder of logs. They fail with the output of `validate`."""

    def __init__(self, item: pytest.Item, folder: Path, target: Target | None) -> None:
        self._item = item
        self.folder = folder
        self.target = target
        self.is_used = False

    @cached_property
    def result(self) -> ValidationResult:
        self.is_used = True
        return call_or_fail(self._item, api.validate, self.folder, self.target)

    def is_a_run(self) -> Self:
        """Assert that the logs are a complete execution of the model."""
        if self.result.verdict is not Conformance.RUN:
            fail(self._item, f"{self.folder}: {self.result}")
        return self

    def holds(self, *names: PropertyName) -> Self:
        """Assert that the run violates none of the properties; by default, no required one."""
        if self.result.verdict is Conformance.NONE or self.result.explanation.gave_up:
            self.is_a_run()
        known = [*(prop.name for prop in self.result.model.properties), NO_EXCEPTION]
        for name in [*map(property_name, names)] or filter(self.result.system.is_required, known):
            if name not in known:
                fail(self._item, f"unknown property {name!r}; choose from {', '.join(known)}")
            if name in self.result.undecided:
                fail(self._item, f"{self.folder}: {self.result}")
            if name in self.result.violations:
                step, violation = self.result.violations[name]
                fail(
                    self._item, f"{self.folder}: {name} is violated after step {step}: {violation}"
                )
        return self
