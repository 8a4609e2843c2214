"""Tables of the radio simulation's distance from the data that the papers' authors published."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from roamcheck.app.cli.commands.papers.radio_simulation import published_metrics
from roamcheck.simulator.radio.parameters import RadioParameters

from .tables import Record, load_results, table

# The configurations of each column.
GROUPS = {"C2 to C8 (fitted)": ("C2", "C4", "C8"), "C16": ("C16",), "C32": ("C32",)}


class Measure(NamedTuple):
    """A comparison of the simulated median with the published mean or median."""

    protocol: str
    key: str
    unit: str  # "points" and "hops" are differences; "times" is a ratio
    statistic: str = "mean"


RATE = Measure("mft-pubsub", "rate", "points")
DELAY = Measure("mft-pubsub", "delay", "times")
MEDIAN_DELAY = DELAY._replace(statistic="median")
MIGRATIONS = Measure("mft-pubsub", "migrations", "times")
HOPS = Measure("mft-pubsub", "hops", "hops")
FRAMES = Measure("mft-pubsub", "sent", "times")
AODV_RATE = Measure("aodv", "overall_rate", "points")
ROWS = {
    "delivery rate, points": RATE,
    "overall delivery rate, points": Measure("mft-pubsub", "overall_rate", "points"),
    "delay, times": MEDIAN_DELAY,
    "migrations per subscriber, times": MIGRATIONS,
    "frames per node, times": FRAMES,
    "hops, difference": HOPS,
    "AODV: overall delivery rate, points": AODV_RATE,
    "AODV: delay, times": MEDIAN_DELAY._replace(protocol="aodv"),
    "AODV: frames per node, times": Measure("aodv", "sent", "times"),
}


JOINT_FIT = "fitted"
# By parameter: its meaning, and what its value was chosen to match.
FITTED = {
    "misses": ("missed heartbeats before a node changes its next hop", JOINT_FIT),
    "tries": ("transmissions before a link counts as down", JOINT_FIT),
    "patience": ("seconds to wait for an acknowledgement", JOINT_FIT),
    "shadow": ("dB of shadowing, 4 in Castalia", "C2 loses few publications"),
    "replay_acks": ("REP is transmitted once", "subscribers' frame counts"),
    "publisher_acks": ("a publisher transmits each event once", "publishers' frame counts"),
    "period": ("seconds between heartbeats", "read from the data"),
}


def published_value(measure: Measure, row: Record, medians: Sequence[Record]) -> float:
    """Return the published counterpart of a simulated cell."""
    cell = {key: row[key] for key in ("configuration", "speed", "protocol")}
    if measure.statistic == "median":
        return next(entry[measure.key] for entry in medians if cell.items() <= entry.items())
    means = published_metrics(*cell.values())
    assert means is not None
    return means[measure.key]


def distance(simulated: float, published: float, unit: str) -> float:
    if unit == "times":
        return simulated / published
    return (simulated - published) * (100 if unit == "points" else 1)


def format_distance(value: float, unit: str) -> str:
    if unit == "times":
        return f"{value:.2f}" if value < 1 else f"{value:.1f}"
    return f"{value:+z.0f}" if unit == "points" else f"{value:+z.1f}"


def distance_range(measure: Measure, configurations: Collection[str]) -> str:
    """Return the least and the greatest distance over these configurations and both speeds."""
    medians = load_results("published_data")["medians"]
    distances = [
        distance(row[measure.key], published_value(measure, row, medians), measure.unit)
        for row in load_results("evaluation")
        if row["protocol"] == measure.protocol and row["configuration"] in configurations
    ]
    return " to ".join(format_distance(end(distances), measure.unit) for end in (min, max))


def distance_table() -> str:
    rows = [
        [label, *(distance_range(measure, group) for group in GROUPS.values())]
        for label, measure in ROWS.items()
    ]
    return table(["simulated against published", *GROUPS], rows, 1)


def fitted_table() -> str:
    rows = [
        [f"`{name}`", f"{getattr(RadioParameters(), name):g}", meaning, target]
        for name, (meaning, target) in FITTED.items()
    ]
    return table(["Parameter", "Value", "Meaning", "Evidence"], rows)
