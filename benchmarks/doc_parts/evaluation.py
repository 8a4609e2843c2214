"""Tables of how often the bundled protocols fail, in radio simulation and over TCP."""

from roamcheck.app.commands.radio_simulation import published_metrics

from .tables import Record, code, load_results, table

PUBLISHED_PROTOCOLS = ("mft-pubsub", "aodv")  # those that the papers measured
SPEEDS = ("2", "10")  # m/s


def results_by_setting() -> dict[str, dict[str, Record]]:
    """Return the simulation medians by a label such as "C4, 2 m/s", then by protocol."""
    settings: dict[str, dict[str, Record]] = {}
    for row in load_results("evaluation"):
        if row["speed"] in SPEEDS:
            row["events"] = row["rate"] * row["to_receive"]
            label = f"{row['configuration']}, {row['speed']} m/s"
            settings.setdefault(label, {})[row["protocol"]] = row
    return settings


def format_rate(row: Record) -> str:
    """Format a delivery rate, preceded by the published one if there is one."""
    published = row["protocol"] in PUBLISHED_PROTOCOLS and published_metrics(
        row["configuration"], row["speed"], row["protocol"]
    )
    return (f"{published['rate']:.0%} → " if published else "") + f"{row['rate']:.1%}"


def delivery_rate_table() -> str:
    settings = results_by_setting()
    protocols = list(next(iter(settings.values())))
    rows = [
        [
            label,
            *(format_rate(results[protocol]) for protocol in protocols),
            "{twice:.0f}, {rounds:.0f}".format_map(results["mft-pubsub"]),
        ]
        for label, results in settings.items()
    ]
    return table(["", *code(protocols), "duplicated, looped"], rows, 1)


def aodv_comparison() -> str:
    """Compare the repaired protocol with AODV by delivery rate, events and delay."""
    formats = {"rate": ".1%", "to_receive": ",.0f", "events": ",.0f", "delay": ".3f"}
    columns = ["runs each", "delivery rate", "its denominator", "events delivered", "delay, s"]
    rows = []
    more_events = lower_delay = higher_rate = 0
    for label, results in results_by_setting().items():
        repaired, aodv = results["mft-pubsub-r"], results["aodv"]
        assert len({row["runs"] for row in results.values()}) == 1, label
        pairs = (f"{repaired[key]:{spec}} / {aodv[key]:{spec}}" for key, spec in formats.items())
        rows.append([label, aodv["runs"], *pairs])
        more_events += aodv["events"] > repaired["events"]
        lower_delay += aodv["delay"] < repaired["delay"]
        higher_rate += repaired["rate"] > aodv["rate"]
    return (
        f"{table(['`mft-pubsub-r` / `aodv`', *columns], rows, 1)}\n\n"
        f"**AODV delivers more events in {more_events} of {len(rows)} cells**, and has the lower"
        f" delay in {lower_delay}. `mft-pubsub-r` has the higher rate in {higher_rate}."
    )


def tcp_run_table() -> str:
    """Return the share of runs over TCP that violate each property, by protocol."""
    properties = ("delivered", "no-duplicate", "no-routing-loop", "routing-converged")
    rows = []
    for protocol, counts in load_results("runs")["runs"].items():
        total = counts["a run of the model"]
        shares = (f"{counts.get(prop, 0) / total:.0%}" for prop in properties)
        rows.append([f"`{protocol}`", total, *shares])
    return table(["", "runs", *code(properties)], rows, 1)
