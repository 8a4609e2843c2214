"""Derive from the header of an old network trace the settings that its release left unstated."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from roamcheck.checker.hooks import NetworkHooks
from roamcheck.model.compiler.network_layout import NodeBinding
from roamcheck.model.network import Network
from roamcheck.model.support.format_versions import parse_release, version_of
from roamcheck.model.worlds import WORLDS
from roamcheck.nodes.learned import FORMER_SETS, Learned
from roamcheck.nodes.runtime import Runtime


def predates_summaries(header: Mapping[str, Any]) -> bool:
    """Return whether the format is older than version 3, which changed how programs are hashed."""
    return version_of(header["format"]) < 3


def possible_worlds(header: Mapping[str, Any]) -> list[str]:
    """Return the worlds to try if the header names none, as in release 0.1."""
    return [] if "world" in header else [*WORLDS]


def possible_monitors(network: Network) -> Iterable[dict[str, Any]]:
    """Return the `Network` keywords for each former monitor, since a header names none.

    Pub/sub traces up to release 0.7 use the plain `Judge`. Up to 0.14, those of models with
    unsubscriptions use `UnsubscriptionJudge`.
    """
    return NetworkHooks.of(network).simpler_monitors()


def former_defaults(header: Mapping[str, Any], network: Network) -> dict[str, Any]:
    """Return the `Network` keywords that restore its library's defaults in the trace's release."""
    if parse_release(header.get("version")) > (0, 15):
        return {}
    return NetworkHooks.of(network).with_default_readings({"return-to": "table"})


def former_pairing(header: Mapping[str, Any]) -> NodeBinding | None:
    """Return how the trace's release paired the nodes of `leads_to`, or None if as today."""
    return NodeBinding.DISTINCT | NodeBinding.SAME if header.get("version") == "0.3.0" else None


def with_former_runtime(header: Mapping[str, Any], runtime: Runtime, learned: Learned) -> Learned:
    """Return `learned`, plus the settings that make `runtime` act as in the trace's release."""
    if "built_sets" not in header:  # up to release 0.5, and with programs up to 0.16
        learned |= Learned(runtime_settings={FORMER_SETS: 1})
    if predates_summaries(header):
        learned = runtime.as_released(header.get("version"), learned)
    return runtime.as_stored(learned)
