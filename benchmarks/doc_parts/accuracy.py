"""Tables of the radio simulation's distance from the data that the papers' authors published."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from roamcheck.app.commands.papers.radio_simulation import published_metrics
from roamcheck.simulator.radio.parameters import CONFIGURATIONS, RadioParameters

from .tables import Record, load_results, table

SIZES = {"C2 to C8": ("C2", "C4", "C8"), "C16": ("C16",), "C32": ("C32",)}
EVALUATED = RadioParameters(shadow=0)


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
AODV_RATE = Measure("aodv", "overall_rate", "points")
ROWS = {
    "delivery rate, points": RATE,
    "delivery rate against the published median, points": RATE._replace(statistic="median"),
    "share of all events, points": Measure("mft-pubsub", "overall_rate", "points"),
    "delay, times": DELAY,
    "delay against the published median, times": MEDIAN_DELAY,
    "migrations per subscriber, times": MIGRATIONS,
    "counted events, times": Measure("mft-pubsub", "to_receive", "times"),
    "frames per node, times": Measure("mft-pubsub", "sent", "times"),
    "hops, difference": Measure("mft-pubsub", "hops", "hops"),
    "AODV: share of all events, points": AODV_RATE,
    # The published means have three decimals, too few for AODV's 2 ms in C2.
    "AODV: delay against the published median, times": MEDIAN_DELAY._replace(protocol="aodv"),
    "AODV: frames per node, times": Measure("aodv", "sent", "times"),
}

JOINT_FIT = "the published means of C2 to C8"
# By parameter: its meaning, and what its value was chosen to match.
FITTED = {
    "shadow": (
        "dB of random shadowing; 0 also turns off `skew`",
        "the published delivery rate and hops, first in C2. Castalia's default is 4",
    ),
    "misses": ("missed heartbeats before a node changes its next hop", JOINT_FIT),
    "joins": ("dBm that a new next hop needs", JOINT_FIT),
    "tries": ("transmissions before a link counts as down, also in AODV", JOINT_FIT),
    "patience": ("seconds to wait for an acknowledgement, also in AODV", JOINT_FIT),
    "replay_acks": ("REP is transmitted once", "the published delivery rates"),
    "publisher_acks": (
        "a publisher transmits each event once",
        "a guess, kept because it fits the published share of all events",
    ),
    "spreads": (
        "seconds of jitter before a heartbeat is relayed",
        "the published paths of two to three hops",
    ),
    "period": ("seconds between heartbeats", "read from the published data"),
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
    return f"{value:+.0f}" if unit == "points" else f"{value:+.1f}"


def distance_range(measure: Measure, names: Collection[str] = CONFIGURATIONS) -> str:
    """Return the least and the greatest distance in the named configurations, at any speed."""
    medians = load_results("published_data")["medians"]
    distances = [
        distance(row[measure.key], published_value(measure, row, medians), measure.unit)
        for row in load_results("evaluation")
        if row["protocol"] == measure.protocol and row["configuration"] in names
    ]
    return " to ".join(format_distance(end(distances), measure.unit) for end in (min, max))


def distance_summary() -> str:
    return (
        f"* The printed protocol's **delivery rate** differs by {distance_range(RATE)} points.\n"
        f"* Its **delay** is {distance_range(DELAY)} times the published mean,"
        f" and {distance_range(MEDIAN_DELAY)} times the published median.\n"
        f"* Its subscribers **migrate** {distance_range(MIGRATIONS)} times as often.\n"
        f"* **Our AODV** delivers more than theirs, by {distance_range(AODV_RATE)} points."
    )


def distance_table() -> str:
    rows = [
        [label, *(distance_range(measure, names) for names in SIZES.values())]
        for label, measure in ROWS.items()
    ]
    return table(["simulated against published", *SIZES], rows, 1)


def fitted_table() -> str:
    rows = [
        [f"`{name}`", f"{getattr(EVALUATED, name):g}", meaning, target]
        for name, (meaning, target) in FITTED.items()
    ]
    return table(["Parameter", "Value", "Meaning", "Fitted to"], rows)


def replay_table() -> str:
    """Compare how subscribers received their events, in the published and the simulated runs."""
    formats = ("{pub:,.0f}", "{rep:,.1f}", "{share:.0%}", "{without_rep:.0%}", "{sent:,.0f}")
    rows = []
    for cell in load_results("published_data")["replays"]:
        sides = [
            {**side, "share": side["rep"] / (side["pub"] + side["rep"])}
            for side in (cell["published"], cell["simulated"])
        ]
        values = (" → ".join(spec.format_map(side) for side in sides) for spec in formats)
        rows.append([f"{cell['configuration']}, {cell['speed']} m/s", *values])
    columns = ["PUB", "REP", "share of REP", "subscribers without REP", "frames sent"]
    return table(["published → simulated", *columns], rows, 1)
