"""Load a hunt from the user's options.

The hunt is wrapped as a `System`, so that results and pytest can describe it like a single model.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Any, NoReturn

from roamcheck.checker.papers.mutants import mutant_named, protocols_of
from roamcheck.checker.papers.system import ScenarioSystem
from roamcheck.checker.support.options import as_sizes
from roamcheck.nodes.errors import UsageError

from .hunt import Hunt, make_hunt

LOG = logging.getLogger("roamcheck")


@dataclass(frozen=True, repr=False, kw_only=True)
class HuntSystem(ScenarioSystem):
    """A `System` that describes a hunt's settings, but has no single model to build."""

    hunt: Hunt

    def settings(self) -> dict[str, Any]:
        return super().settings() | {"scenario": None, "hunt": self.hunt.settings()}

    def stored_heading(self) -> list[str]:
        return [*super().stored_heading(), *self.hunt.describe()]

    def why_not_applicable(self) -> None:
        return None  # `make_hunt` has refused what the protocol cannot run

    def unasked(self, vacuous: set[str]) -> Collection[str]:
        return ()  # the runs have events, although the placeholder in `config` has none

    def builder(self) -> NoReturn:
        raise UsageError("a hunt has no single model; use the scenario of one of its findings")


def load_hunt(**keywords: Any) -> HuntSystem:
    """Return a `HuntSystem` for `make_hunt`'s keywords, also accepting texts such as "2-32"."""
    if keywords.pop("params", None):
        raise UsageError("params applies only to Python models, not to a hunt")
    if keywords.get("brokers") is None:
        raise UsageError('missing model: pass one, or brokers="2-32" for a hunt')
    for name in ("brokers", "subscribers", "moves"):
        keywords[name] = as_sizes(name, keywords.get(name))
    keywords["kinds"] = as_kinds(keywords.get("kinds"))
    hunt = make_hunt(**keywords)
    config = hunt.config
    if config.properties and all(map(config.not_applicable, config.properties)):
        name = config.properties[0]
        raise UsageError(f"nothing to hunt: {name} does not apply: {config.not_applicable(name)}")
    return HuntSystem(config, hunt.mutant, selected=hunt.selected, hunt=hunt)


def require_base(hunts: Collection[Hunt]) -> None:
    """Raise UsageError if `--regressions` is given, but no hunt has a changed protocol."""
    if any(hunt.regressions for hunt in hunts) and not any(hunt.has_base for hunt in hunts):
        raise UsageError("--regressions needs a variant (--protocol FILE.py) or a --mutant")


def review_mutants(hunts: Iterable[Hunt]) -> None:
    """Raise RoamcheckError for a `--mutant` that is unknown, or that affects none of the protocols.

    If it misses only some of a sweep's protocols, warn about each of them.
    """
    pairs = dict.fromkeys((hunt.mutant, hunt.config.protocol) for hunt in hunts)
    for name in dict.fromkeys(mutant for mutant, _ in pairs if mutant is not None):
        protocols = [protocol for mutant, protocol in pairs if mutant == name]
        affected = protocols_of(mutant_named(name))
        missed = [protocol for protocol in protocols if protocol not in affected]
        if missed == protocols:
            raise UsageError(f"--mutant {name} has no effect on {' or '.join(missed)}")
        for protocol in missed:
            LOG.warning("warning: --mutant %s has no effect on %s", name, protocol)


def as_kinds(value: object) -> list[str] | None:
    if value is None:
        return None
    if isinstance(value, str):
        return value.replace(" ", "").split(",")
    if not isinstance(value, Iterable):
        raise UsageError(f'kinds must be a list such as ["migrate", "merge"], got {value!r}')
    return [*value]
