"""Let a client find out whether its filters have reached all brokers.

Each broker passes the client's `Probe` on to its other neighbours. Once they have answered, it
replies with an `Echo` that lists their versions of the filters, and its own.
"""

from __future__ import annotations

from typing import NamedTuple

from roamcheck.spec.repaired.mftr_alg1_turns import greeted

from .codec import Echo, Probe
from .router import BrokerRouter


class Wave(NamedTuple):
    """A probe that awaits the echoes of some neighbours."""

    origin: str
    awaited: set[str]
    versions: list[int]


class Probes:
    """A broker's unanswered probes."""

    def __init__(self, router: BrokerRouter) -> None:
        self.router = router
        self.waves: dict[Probe, Wave] = {}

    def on_probe(self, sender: str, probe: Probe, is_stored: bool = True) -> None:
        """Note this broker's version of the filters, and pass the probe to the other neighbours.

        If those filters could not be stored, add the version 0, so that the echo confirms nothing.
        """
        state = self.router.state
        awaited = set[str](greeted(state)) - {sender}
        version = state.number(probe.subscriber)
        self.waves[probe] = Wave(sender, awaited, [version] if is_stored else [version, 0])
        for neighbour in awaited:
            self.router.send(neighbour, probe)
        self.stop_awaiting(sender, probe)  # a leaf answers at once

    def on_echo(self, sender: str, echo: Echo) -> None:
        probe = Probe(echo.subscriber, echo.token)
        if probe in self.waves:
            self.waves[probe].versions.extend(echo.versions)
            self.stop_awaiting(sender, probe)

    def link_down(self, peer: str) -> None:
        """Forget the probes from `peer`, and stop waiting for `peer` in all other probes."""
        self.waves = {probe: wave for probe, wave in self.waves.items() if wave.origin != peer}
        for probe in list(self.waves):
            self.stop_awaiting(peer, probe)

    def stop_awaiting(self, peer: str, probe: Probe) -> None:
        """Count `peer` as answered. After the last answer, echo the versions to the origin."""
        wave = self.waves[probe]
        wave.awaited.discard(peer)
        if not wave.awaited:
            del self.waves[probe]
            self.router.send(wave.origin, Echo(probe.subscriber, probe.token, tuple(wave.versions)))
