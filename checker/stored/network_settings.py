"""Derive from the header of an old network trace the settings that its release left unstated."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from roamcheck.checker.hooks import NetworkHooks
from roamcheck.model.compiler.network_layout import NodeBinding
from roamcheck.model.network import Network
from roamcheck.model.support.format_versions import parse_release, version_of
from roamcheck.model.worlds import WORLDS
from roamcheck.nodes.learned import (
    FORMER,
    FORMER_DRAWS,
    FORMER_SETS,
    FORMER_SOCKETS,
    BehaviourSetting,
    Learned,
    SettingKey,
)
from roamcheck.nodes.runtime import Runtime

# The features of programs whose simulation has changed. A trace without a feature's setting either
# predates the change, or never used that feature. Each comment gives the former behaviour.
CHANGED_FEATURES: tuple[BehaviourSetting, ...] = (
    # Up to release 0.5, TLS closed at once, the sets of `asyncio.wait` had one order, and jobs
    # shared the loop's `threading.local` values. Programs shared the listeners on SQLAlchemy's
    # classes, and compiling a statement took 1 µs.
    "stand-ins",
    # Up to 0.15:
    "short reads",  # no read was cut short
    "middle values",  # no middle value of a draw was tried
    # Up to 0.16:
    "compared draws",  # a draw had no further values
    "clean disconnects",  # a disconnect was always a reset
    "library reads",  # a library's read was whole
    "folder orders",  # folders were sorted
    "private loopback",  # loopback was open to all
    "task races",  # only overlapping jobs were watched for races
)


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
    if version_of(header["format"]) < 7:  # up to release 0.17
        learned |= Learned(runtime_settings={FORMER_DRAWS: 1})
    features: list[SettingKey] = [("", name) for name in CHANGED_FEATURES]
    settings = {key: FORMER for key in features if key not in learned.runtime_settings}
    if predates_summaries(header):  # up to release 0.4, any dial reached any listener
        settings["", "ipv6"] = FORMER
        if header.get("version") == "0.3.0":
            settings[FORMER_SOCKETS] = 1
    return runtime.with_simulation(learned, settings)
