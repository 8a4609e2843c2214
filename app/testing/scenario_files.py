"""Collect scenario files (TOML descriptions of a network and its moves) as pytest tests.

There is one test for each property, protocol and set of *readings*, which are interpretations of
ambiguous passages in the protocols' papers, or our fixes to them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from roamcheck.app import api
from roamcheck.checker.core.system import System
from roamcheck.checker.papers.config import make_config
from roamcheck.checker.papers.resolver import resolve_protocol
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.papers.variants.parameters import is_variant_file
from roamcheck.checker.papers.variants.variant import Variant
from roamcheck.checker.support.windows import relative_path
from roamcheck.model.papers.scenario import Expectation, Expected, Scenario
from roamcheck.model.papers.scenario.tables import choices_hint
from roamcheck.nodes.errors import RoamcheckError, UsageError
from roamcheck.spec.properties import PROPERTIES, is_required

from .assertions import ModelAssertions, fail


class ScenarioFile(pytest.File):
    def collect(self) -> Iterator[pytest.Item]:
        """Yield the tests of each `expect` entry, or else one test for each required property."""
        try:
            scenario = load_scenario(str(self.path))
            for expectation in scenario.expect or (Expectation(),):
                yield from self._items(scenario, expectation)
        except RoamcheckError as error:
            raise self.CollectError(str(error)) from None

    def _items(self, scenario: Scenario, expectation: Expectation) -> Iterator[pytest.Item]:
        """Yield the tests for `expectation`, one entry of the file's `expect` table.

        Each property that the entry lists gets a test of its verdict. Every other required property
        must hold, if it applies.
        """
        protocol: str | Variant | None = expectation.protocol
        if is_variant_file(protocol):
            protocol = resolve_protocol(relative_path(self.path.parent / str(protocol))).choice
        readings = expectation.readings
        config = make_config(scenario, protocol=protocol, readings=readings)
        if (why := config.why_not_applicable()) is not None:
            raise UsageError(f"{relative_path(self.path)}: cannot be checked: {why}")
        variant = "-".join(filter(None, (expectation.protocol, readings)))
        listed = {expected.property: expected for expected in expectation.properties}
        names = [*PROPERTIES, *(each.name for each in config.definition.properties)]
        if unknown := min(listed.keys() - names, default=None):
            raise UsageError(
                f"{relative_path(self.path)}: {expectation.protocol} has no property"
                f" {unknown!r}; {choices_hint('properties', names, unknown)}"
            )
        for name in names:
            must_hold = is_required(name) and name in config.properties
            if name in listed or (must_hold and config.not_applicable(name) is None):
                yield ScenarioItem.from_parent(
                    self,
                    name=f"{name}[{variant}]" if variant else name,
                    title=f"{scenario.name}, {config.protocol_name}: {name}",
                    load=partial(api.load, self.path, protocol=protocol, readings=readings),
                    expected=listed.get(name, Expected(name, violated=False)),
                    is_listed=name in listed,
                )


class ScenarioItem(pytest.Item):
    """The expected verdict for one property of a scenario."""

    def __init__(
        self,
        *,
        title: str,
        load: Callable[..., System],
        expected: Expected,
        is_listed: bool,
        **keywords: Any,
    ) -> None:
        """`title` heads the test's report, and `load` returns the scenario, ready to check.

        `expected` names the property and its verdict, and `is_listed` says whether the file does.
        `keywords` are those of `pytest.Item`.
        """
        super().__init__(**keywords)
        self.title = title
        self.load = load
        self.expected = expected
        self.is_listed = is_listed
        if self.config.pluginmanager.hasplugin("xdist"):  # one worker explores the scenario once
            self.add_marker(pytest.mark.xdist_group(str(self.path)))

    def runtest(self) -> None:
        """Assert the expected verdict.

        If the verdict would be as expected with `world = "ideal"`, the failure message says so.
        """
        assertions = ModelAssertions(self, self.load, {})
        expected = self.expected
        try:
            if expected.violated:
                assertions.violated(expected.property, within=expected.within)
            else:
                assertions._holds([expected.property], are_named=self.is_listed)
        except pytest.fail.Exception as failure:
            if assertions.system.world != "real" or not self.is_met_in_ideal_world():
                raise
            message = failure.msg
        else:
            return
        # Fail outside the `except` block, or pytest would print the first failure too.
        fail(
            self,
            f"{message}\nthe expectation is met only in the ideal world; to check that, write"
            ' world = "ideal" in [assume]',
        )

    def is_met_in_ideal_world(self) -> bool:
        """Return whether the verdict is as expected if both ends detect a disconnect at once."""
        result = ModelAssertions(self, partial(self.load, world="ideal"), {}).result
        name = self.expected.property
        within = self.expected.within
        if name not in result.properties:
            return False
        if self.expected.violated:
            return not result.why_not_violated(name, within)
        return result[name].ok

    def reportinfo(self) -> tuple[Path, int | None, str]:
        return self.path, None, self.title
