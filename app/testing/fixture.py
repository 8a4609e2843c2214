"""Implement the `roamcheck` fixture and marker, with which a pytest test checks a model."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Any
from warnings import warn

import pytest

from roamcheck.checker.core.results.result import PropertyName, is_hypothesis_example
from roamcheck.checker.loader import Target
from roamcheck.checker.questions.entries import FIXTURE
from roamcheck.model.interface import Model

from .assertions import LogAssertions, ModelAssertions, current_line, fail
from .running import RUNNING

KEYWORDS = ("scenario", *FIXTURE.options())
EXPECTATIONS = ("holds", "violated", "within")
PROPERTY_KEYWORDS = ("always", "when_quiescent")  # of both `variant` and `Network`


class Checker:
    """The value of the `roamcheck` fixture. The test's markers supply defaults for its keywords.

    A test fails if it passes a model to the fixture, and asserts nothing about it.
    """

    def __init__(self, owner: pytest.Item | pytest.Config) -> None:
        """Bind to the test `owner`, or to whichever test is running if `owner` is a `Config`."""
        self._owner = owner

    @property
    def _item(self) -> pytest.Item:
        if not isinstance(self._owner, pytest.Config):
            return self._owner
        if (running := self._owner.stash.get(RUNNING, None)) is None:
            problem = "call roamcheck(…) in a test, or in a fixture with scope='function'"
            pytest.fail(problem, pytrace=False)
        return running.item

    def _expect_use(self, assertions: ModelAssertions | LogAssertions) -> None:
        if isinstance(self._owner, pytest.Config) and (running := self._owner.stash[RUNNING]):
            # Record the model, so that the test fails if it asserts nothing about it. Hypothesis's
            # `assume` may skip some examples' assertions. So under Hypothesis, one assertion is
            # enough for all models that the same line creates.
            key = current_line(running.item) if is_hypothesis_example() else assertions
            if key not in running.created or not running.created[key].is_used:
                running.created[key] = assertions

    def __call__(self, scenario: Target | None = None, **options: Any) -> ModelAssertions:
        """Return the assertions for a network or scenario.

        Some keywords select another kind of check:

        * `brokers` in place of a model starts a hunt: random runs on random networks of brokers. It
          also takes `subscribers`, `moves`, `kinds` and `regressions`. With `pending` or
          `concurrent_moves`, every network of those sizes is checked instead, as by `check`.
        * `nodes` hunts a model on random graphs of those sizes, and `graph` on one topology.
        * `nodes` with `moves` or `concurrent_moves` checks a model on every graph of those sizes.

        Args:
            scenario: The model, as `load` takes it. A file is first looked for beside the test.
            **options: The keywords of `check`, `search` and `hunt`, such as `params` and
                `max_states`. `engine="search"` samples runs. `engine="hunt"` hunts, also on a fixed
                network. The time limit `seconds` applies to loading and to checking separately.
        """
        require_keywords(self._item, "roamcheck(…)", options, KEYWORDS)
        options = marker_options(self._item) | options
        if scenario is not None:
            options["scenario"] = scenario
        asked = {name: value for name, value in options.items() if name not in EXPECTATIONS}
        graph = asked.get("graph")
        if isinstance(graph, str | os.PathLike) and (self._item.path.parent / graph).is_file():
            asked["graph"] = self._item.path.parent / graph
        if isinstance(protocol := asked.get("protocol"), str | os.PathLike):
            asked["protocol"] = str(self._locate(protocol))
        target = partial(self._locate, asked.pop("scenario", None))
        assertions = ModelAssertions(self._item, target, asked)
        self._expect_use(assertions)
        return assertions

    network = __call__

    def _locate(self, target: Target | None) -> Target | None:
        if isinstance(target, str | os.PathLike):  # a file beside the test comes first
            beside = self._item.path.parent / target
            # A target may be FILE.py:NAME. One without a suffix names a bundled scenario.
            if beside.suffix and beside.with_name(beside.name.partition(":")[0]).is_file():
                target = beside
        return target

    def log(self, folder: str | os.PathLike[str], of: Target | None = None) -> LogAssertions:
        """Return the assertions for the logs in `folder`; `of` is their model."""
        assertions = LogAssertions(self._item, Path(folder), of)
        self._expect_use(assertions)
        return assertions

    def model(
        self,
        model: Model,
        *,
        engine: str | None = None,
        max_states: int | None = None,
        debug: bool | None = None,
    ) -> ModelAssertions:
        """Check a hand-written transition system. Deprecated: write a `Network` instead."""
        from .deprecated_models import system_of

        warn(
            "roamcheck.model(...) is deprecated; pass a Network to roamcheck(...)",
            DeprecationWarning,
            stacklevel=2,
        )
        return ModelAssertions(
            self._item,
            partial(system_of, model),
            {"engine": engine, "max_states": max_states, "debug": debug, "reduce": False},
        )


def require_keywords(
    item: pytest.Item, caller: str, keywords: Mapping[str, Any], known: tuple[str, ...]
) -> None:
    """Fail the test `item` if `caller` was given a keyword that is not among `known`."""
    unknown = [name for name in keywords if name not in known]
    if not unknown:
        return
    advice = f"it takes {', '.join(known)}"
    if declared := ", ".join(f"{name}=…" for name in unknown if name in PROPERTY_KEYWORDS):
        advice = (
            f"a property belongs to the model, so use variant({declared}) for a bundled protocol,"
            f' as in protocol=variant("mft-pubsub", {declared}), or else Network({declared})'
        )
    fail(item, f"{caller} takes no {', '.join(unknown)}; {advice}")


def marker_options(item: pytest.Item) -> dict[str, Any]:
    """Return the keywords of the test's markers; the closest marker wins."""
    options: dict[str, Any] = {}
    # Markers come closest first, so the options collected so far override each later marker.
    for marker in item.iter_markers("roamcheck"):
        if len(marker.args) > 1 or (marker.args and "scenario" in marker.kwargs):
            fail(item, "@pytest.mark.roamcheck takes one model; pass other arguments by keyword")
        options = {
            **marker.kwargs,
            **({"scenario": marker.args[0]} if marker.args else {}),
            **options,
        }
    require_keywords(item, "@pytest.mark.roamcheck", options, (*KEYWORDS, *EXPECTATIONS))
    return options


def marker_assertions(item: pytest.Item) -> ModelAssertions:
    """Return the assertions for the model that the test's marker names."""
    if item.get_closest_marker("roamcheck") is None:
        fail(item, "roamcheck_answer needs @pytest.mark.roamcheck(…); this test has no such marker")
    return Checker(item)()


def check_marker(item: pytest.Item) -> None:
    """Assert the `holds` and `violated` of the test's `roamcheck` marker.

    With neither, assert that the required or selected properties hold, unless the test uses one of
    our fixtures.
    """
    options = marker_options(item)
    assertions = marker_assertions(item)
    holds, violated, within = map(options.get, EXPECTATIONS)
    if within is not None and not violated:
        fail(item, "@pytest.mark.roamcheck(within=…) also needs violated=…")
    if holds:
        assertions.holds(*as_names(holds))
    # `violated` may be a mapping from each property to its own limit on the trace's length.
    for name in as_names(violated):
        limit = violated[name] if isinstance(violated, Mapping) else None
        assertions.violated(name, within=within if limit is None else limit)
    uses_fixture = {"roamcheck", "roamcheck_answer"} & {*getattr(item, "fixturenames", ())}
    # A test that uses a fixture makes its own assertions, so it gets no default one.
    if not holds and not violated and not uses_fixture:
        assertions.holds(*as_names(options.get("properties")))


def as_names(value: PropertyName | Iterable[PropertyName] | None) -> list[PropertyName]:
    return [value] if isinstance(value, str) or callable(value) else [*(value or ())]


def require_assertions(item: pytest.Item) -> None:
    """Fail a test that passed a model to the fixture and asserted nothing about it."""
    running = item.config.stash.get(RUNNING, None)
    if running and not all(assertions.is_used for assertions in running.created.values()):
        fail(item, f"{item.name} asserts nothing about its model: add .holds(…) or .violated(…)")
