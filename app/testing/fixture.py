"""The `roamcheck` fixture and the `@pytest.mark.roamcheck` marker."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Any
from warnings import warn

import pytest

from roamcheck.app import api
from roamcheck.checker.core.results.result import PropertyName
from roamcheck.checker.core.support.options import HUNT_BOUNDS, OVERLAP_BOUNDS, SCOPE_BOUNDS
from roamcheck.checker.core.system.system import System
from roamcheck.checker.loader import LOAD_OPTIONS, Target
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import UsageError

from .assertions import LogAssertions, ModelAssertions, fail
from .engines import SAMPLING_KEYWORDS, EngineChoice

CHECK_KEYWORDS = (
    "seconds",
    "max_states",
    "first",
    "debug",
    "strict",
    "audit",
    "deviations",
    "workers",
)
ENGINE_KEYWORDS = ("engine", *CHECK_KEYWORDS, *SAMPLING_KEYWORDS)
SIZE_KEYWORDS = tuple(dict.fromkeys((*HUNT_BOUNDS, *SCOPE_BOUNDS)))
KEYWORDS = (
    "scenario",
    *LOAD_OPTIONS,
    "properties",
    *ENGINE_KEYWORDS,
    *SIZE_KEYWORDS,
    "regressions",
    "nodes",
)
EXPECTATIONS = ("holds", "violated", "within")


class Checker:
    """The value of the `roamcheck` fixture. The test's markers supply defaults for its keywords.

    A test fails if it passes a model to the fixture, and asserts nothing about it.
    """

    def __init__(self, item: pytest.Item) -> None:
        self._item = item
        # What the test obtained from this fixture. It fails if it leaves any of these unused.
        self.created: list[ModelAssertions | LogAssertions] = []

    def __call__(self, scenario: Target | None = None, **options: Any) -> ModelAssertions:
        """Return the assertions for a network or scenario.

        `brokers` in place of a model makes it a hunt, which also takes `subscribers`, `moves`,
        `kinds` and `regressions`. With `pending` or `concurrent_moves`, every network of those
        sizes is checked instead, as by `check`. With `nodes`, a model is hunted on graphs of those
        sizes.

        Args:
            scenario: The model, as `load` takes it. A file beside the test comes first.
            **options: The keywords of `load`, and those below.

        Keyword Args:
            properties (Sequence[PropertyName]): The properties to check. By default, all.
            engine (str): "tabled", "reference", "spark", or "search", which only samples.
            max_states (int): Stop after this many states. An assertion on an undecided property
                fails.
            seconds (float): The time limit. Loading and checking get that time each.
            first (bool): Stop at the first violation.
            strict (bool): Fail `holds` if it is vacuous, or a warning says that it may be wrong.
            audit (int): As in `EngineOptions`.
            debug (bool): As in `EngineOptions`.
            deviations (int): For programs: explore the executions with up to this many deviations.
            workers (int): How many processes explore the deviations.
            examples (int): How many runs a search or hunt samples.
            steps (int): The most steps of one such run.
            seed (int): The seed of its random choices.
        """
        require_keywords(self._item, "roamcheck(…)", options, KEYWORDS)
        options = marker_options(self._item) | options
        if scenario is not None:
            options["scenario"] = scenario
        has_scopes = any(options.get(key) is not None for key in OVERLAP_BOUNDS)
        is_hunt = not has_scopes and any(options.get(key) is not None for key in SIZE_KEYWORDS)
        if options.get("regressions") and not is_hunt:
            fail(self._item, 'regressions=True applies only to a hunt, such as brokers="2-32"')
        choices = {key: options[key] for key in ENGINE_KEYWORDS if key in options}
        load = scopes_system if has_scopes else hunt_system if is_hunt else self._load
        has_nodes = options.get("nodes") is not None
        if has_nodes:
            load = self._load_hunt
            is_hunt = True
            has_scopes = False
        engine = EngineChoice(
            **choices, is_hunt=is_hunt, has_scopes=has_scopes, has_nodes=has_nodes
        )
        assertions = ModelAssertions(self._item, partial(load, options), engine)
        self.created.append(assertions)
        return assertions

    network = __call__

    def _target(self, options: Mapping[str, Any]) -> Any:
        """Return the model that the keyword "scenario" gives."""
        target = options.get("scenario")
        if target is None:
            raise UsageError("missing model: pass a Network, a file or a bundled scenario's name")
        if isinstance(target, str | os.PathLike):  # a file beside the test comes first
            beside = self._item.path.parent / target
            # A target may be FILE.py:NAME. One without a suffix names a bundled scenario.
            if beside.suffix and beside.with_name(beside.name.partition(":")[0]).is_file():
                target = beside
        return target

    def _load_hunt(self, options: Mapping[str, Any]) -> System:
        from roamcheck.checker.hunts.networks.system import load_network_hunt

        if others := [key for key in (*SIZE_KEYWORDS, "regressions") if options.get(key)]:
            raise UsageError(f"{others[0]} is for the bundled protocols, and not for nodes=")
        require_sampling(options)
        return load_network_hunt(
            self._target(options),
            nodes=options["nodes"],
            properties=api.property_names(options.get("properties") or ()),
            max_steps=options.get("steps"),
            **{key: options[key] for key in LOAD_OPTIONS if key in options},
        )

    def _load(self, options: Mapping[str, Any]) -> System:
        """Load the model, restricted to any "properties"."""
        target = self._target(options)
        system = api.load(target, **{key: options[key] for key in LOAD_OPTIONS if key in options})
        return api.load_selected(system, options.get("properties") or ())

    def log(self, folder: str | os.PathLike[str], of: Target | None = None) -> LogAssertions:
        """Return the assertions for the logs in `folder`; `of` is their model."""
        assertions = LogAssertions(self._item, Path(folder), of)
        self.created.append(assertions)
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
            EngineChoice(engine, max_states, debug, reduce=False),
        )


def scopes_system(options: Mapping[str, Any]) -> System:
    from roamcheck.checker.scopes.scopes import load_scopes

    if options.get("scenario") is not None:
        raise UsageError(
            "concurrent_moves and pending take brokers=, and no model; for a network of your own,"
            " write Network(concurrent_moves=...)"
        )
    if options.get("engine") not in (None, "tabled"):
        raise UsageError(f"every small network is checked; leave out engine={options['engine']!r}")
    return load_scopes(
        properties=api.property_names(options.get("properties") or ()),
        **{key: options[key] for key in (*SIZE_KEYWORDS, *LOAD_OPTIONS) if key in options},
    )


def require_sampling(options: Mapping[str, Any]) -> None:
    if options.get("engine") not in (None, "search"):
        raise UsageError(f"a hunt only samples runs; leave out engine={options['engine']!r}")


def hunt_system(options: Mapping[str, Any]) -> System:
    from roamcheck.checker.hunts.scenarios.system import load_hunt

    if options.get("scenario") is not None:
        raise UsageError(f"{', '.join(HUNT_BOUNDS)} are for a hunt, which takes no model")
    if any(options.get(key) is not None for key in ("filters", "events")):
        raise UsageError(
            "filters and events need concurrent_moves= or pending=; a hunt has neither"
        )
    require_sampling(options)
    return load_hunt(
        properties=api.property_names(options.get("properties") or ()),
        max_steps=options.get("steps"),
        regressions=options.get("regressions", False),
        **{key: options[key] for key in (*HUNT_BOUNDS, *LOAD_OPTIONS) if key in options},
    )


def require_keywords(
    item: pytest.Item, caller: str, keywords: Mapping[str, Any], known: tuple[str, ...]
) -> None:
    """Fail the test `item` if `caller` was given a keyword that is not among `known`."""
    if unknown := [name for name in keywords if name not in known]:
        fail(item, f"{caller} takes no {', '.join(unknown)}; it takes {', '.join(known)}")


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
    """Assert what the marker expects. A marker alone asserts every required property."""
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
    checker = getattr(item, "funcargs", {}).get("roamcheck")
    if checker is not None and not all(assertions.is_used for assertions in checker.created):
        fail(item, f"{item.name} asserts nothing about its model: add .holds(…) or .violated(…)")
