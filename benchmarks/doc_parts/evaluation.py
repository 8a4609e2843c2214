"""Tables of how often the bundled protocols fail, in radio simulation and over TCP."""

from roamcheck.app.cli.commands.papers.radio_simulation import published_metrics

from .tables import Record, code, load_results, table

PUBLISHED_PROTOCOLS = ("mft-pubsub", "aodv")  # those that the papers measured
SPEEDS = ("2", "10")  # m/s
WINS = "seeds with `aodv` above `mft-pubsub-r`"
FAILURES = "{twice:.1f}, {rounds:.0f}"


def results_by_setting(name: str = "evaluation") -> dict[str, dict[str, Record]]:
    """Return the simulation medians by a label such as "C4, 2 m/s", then by protocol."""
    settings: dict[str, dict[str, Record]] = {}
    for row in load_results(name):
        if row["speed"] in SPEEDS:
            label = f"{row['configuration']}, {row['speed']} m/s"
            settings.setdefault(label, {})[row["protocol"]] = row
    return settings


def format_rate(row: Record, key: str = "rate") -> str:
    """Format a delivery rate, preceded by the published one if there is one."""
    published = row["protocol"] in PUBLISHED_PROTOCOLS and published_metrics(
        row["configuration"], row["speed"], row["protocol"]
    )
    return (f"{published[key]:.0%} → " if published else "") + f"{row[key]:.1%}"


def format_wins(first: Record, second: Record) -> str:
    """Count the seeds with which `first` has the higher overall rate."""
    pairs = zip(first["overall_rates"], second["overall_rates"], strict=True)
    return f"{sum(a > b for a, b in pairs)} of {first['runs']}"


def delivery_rate_table() -> str:
    settings, protocols = results_by_setting(), ("mft-pubsub", "mft-pubsub-r")
    rows = [
        [
            label,
            *(format_rate(results[protocol]) for protocol in protocols),
            FAILURES.format_map(results["mft-pubsub"]),
        ]
        for label, results in settings.items()
    ]
    return table(["", *code(protocols), "duplicates, looped"], rows, 1)


def overall_rate_table() -> str:
    """Return the share of all published events that each protocol delivers."""
    settings, protocols = results_by_setting(), ("mft-pubsub", "mft-pubsub-r", "aodv")
    rows = []
    for label, results in settings.items():
        rates = (format_rate(results[protocol], "overall_rate") for protocol in protocols)
        rows.append([label, *rates])
    return table(["", *code(protocols)], rows, 1)


def equal_links_table() -> str:
    """Return the overall rates when every hop is acknowledged, and their distance from AODV's."""
    baseline, protocols = results_by_setting(), ("mft-pubsub", "mft-pubsub-r")
    rows = []
    for label, results in results_by_setting("evaluation-acks").items():
        aodv = baseline[label]["aodv"]
        rates = (results[protocol]["overall_rate"] for protocol in protocols)
        cells = (f"{rate:.1%} ({100 * (rate - aodv['overall_rate']):+.1f})" for rate in rates)
        rows.append([label, *cells, format_wins(aodv, results["mft-pubsub-r"])])
    return table(["", *code(protocols), WINS], rows, 1)


def tcp_run_table() -> str:
    """Return the share of runs over TCP that violate each property, by protocol."""
    properties = ("delivered", "no-duplicate", "no-routing-loop", "routing-converged")
    rows = []
    for protocol, counts in load_results("runs")["runs"].items():
        total = counts["a run of the model"]
        shares = (f"{counts.get(prop, 0) / total:.0%}" for prop in properties)
        rows.append([f"`{protocol}`", total, *shares])
    return table(["", "runs", *code(properties)], rows, 1)
