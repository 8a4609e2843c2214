"""The papers' radio world: every parameter, and what it rests on.

stated: in a paper.  default: of Castalia, the simulator that they used.  inferred: read off the
published raw data.  guessed, fitted: neither is known.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Configuration:
    """Who is there, and how large the square is: TR19 Table 5; stated."""

    publishers: int
    subscribers: int
    brokers: int
    side: float  # m


CONFIGURATIONS = {
    "C2": Configuration(2, 2, 2, 35),
    "C4": Configuration(2, 4, 4, 45),
    "C8": Configuration(2, 8, 8, 60),
    "C16": Configuration(2, 16, 16, 80),
    "C32": Configuration(2, 32, 32, 110),
}


@dataclass(frozen=True, slots=True)
class World:
    """What does not depend on the configuration."""

    speed: float = 2.0  # m/s, to a random point, and on to the next; stated
    publishes: float = 500.0  # s, one event a second; inferred
    lasts: float = 700.0  # s; stated
    payload: int = 100  # bytes of an event; stated
    field: int = 2  # bytes of each field of other messages; guessed
    overhead: int = 30  # bytes: application 5, network 10, MAC 9, physical 6; default
    cell: float = 5.0  # m, within which there is no path loss; default
    near: float = 55.0  # dB lost on the first metre; default
    exponent: float = 2.4  # of the path loss; default
    shadow: float = 4.0  # dB, of each pair of cells, drawn once; default
    skew: float = 1.0  # dB, between the two directions; default
    noise: float = -100.0  # dBm; default
    hears: float = -95.0  # dBm: weaker signals are neither heard nor sensed; default
    bits: float = 250_000.0  # a second; default
    width: float = 194_000.0  # Hz, of noise; default
    senses: float = 128e-6  # s, before a node decides that the air is free; default
    turns: float = 10e-6  # s, from receiving to sending; default
    backs_off: float = 0.016  # s at most, times the attempts so far; stated, "CSMA of Castalia"
    buffer: int = 32  # frames; default
    period: float = 1.0  # s from one heartbeat to the next; inferred
    spreads: float = 0.0  # s at most, before a broker passes a heartbeat on; inferred
    joins: float = -93.0  # dBm: who is weaker becomes no next hop; fitted
    misses: int = 15  # heartbeats, before a node takes another next hop; fitted
    tries: int = 10  # of a message that is acknowledged; fitted
    patience: float = 0.4  # s, for an acknowledgement; fitted
