"""The table of delivery rates in the radio simulation."""

from roamcheck.app.cli.commands.papers.radio_simulation import published_metrics

from .tables import Record, load_results, table

PUBLISHED_PROTOCOLS = ("mft-pubsub", "aodv")  # those that the papers measured
COLUMNS = {  # by heading: the protocol and its rate
    "delivered: pseudocode": ("mft-pubsub", "rate"),
    "delivered: repair": ("mft-pubsub-r", "rate"),
    "overall: pseudocode": ("mft-pubsub", "overall_rate"),
    "overall: repair": ("mft-pubsub-r", "overall_rate"),
    "overall: AODV": ("aodv", "overall_rate"),
}


def results_by_setting(name: str = "evaluation") -> dict[str, dict[str, Record]]:
    """Return the simulation medians by a label such as "C4, 2 m/s", then by protocol."""
    settings: dict[str, dict[str, Record]] = {}
    for row in load_results(name):
        label = f"{row['configuration']}, {row['speed']} m/s"
        settings.setdefault(label, {})[row["protocol"]] = row
    return settings


def format_rate(row: Record, key: str) -> str:
    """Format a delivery rate, followed by the published one if there is one."""
    published = row["protocol"] in PUBLISHED_PROTOCOLS and published_metrics(
        row["configuration"], row["speed"], row["protocol"]
    )
    return f"{row[key]:.1%}" + (f" ({published[key]:.0%})" if published else "")


def delivery_rate_table() -> str:
    """Return the papers' delivery rates, and the shares of all events that are delivered."""
    equal_links = results_by_setting("evaluation-acks")
    rows = [
        [
            label,
            *(format_rate(results[protocol], key) for protocol, key in COLUMNS.values()),
            format_rate(equal_links[label]["mft-pubsub-r"], "overall_rate"),
        ]
        for label, results in results_by_setting().items()
    ]
    return table(["", *COLUMNS, "overall: repair, equal links"], rows, 1)
