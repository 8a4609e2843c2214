"""The table of limits on input, from the constants that enforce them."""

from roamcheck.app.pages import condition
from roamcheck.checker.core.loading import projects
from roamcheck.checker.graphs.readers import size_limit
from roamcheck.checker.logs import lines, reader
from roamcheck.checker.mobility import rows as log_rows
from roamcheck.checker.mobility import timelines
from roamcheck.checker.papers.families import hunt
from roamcheck.checker.support.storage import files
from roamcheck.checker.sweeps import seeds
from roamcheck.checker.sweeps.plans import grid
from roamcheck.checker.sweeps.stores import parquet
from roamcheck.model.compiler.faults import partitions
from roamcheck.model.papers.scenario import tables as scenario_tables
from roamcheck.model.papers.scenario import validation
from roamcheck.model.support import iterables
from roamcheck.nodes import outcomes
from roamcheck.nodes.support import parsing, toml
from roamcheck.server import auth, cluster, secret, wire
from roamcheck.server.broker import content, service

from .tables import table

MAX_REQUEST_BYTES = 64 << 10  # of the standard library's HTTP server
UNITS = {"GiB": 1 << 30, "MiB": 1 << 20, "KiB": 1 << 10}


def size(count: int) -> str:
    """Return a number of bytes in the largest unit that divides it."""
    for name, unit in UNITS.items():
        if count % unit == 0:
            return f"{count // unit} {name}"
    return f"{count:,} bytes"


def input_table() -> str:
    """Return the maximum of each kind of input."""
    rows = {
        "Seeds of one configuration": (
            f"{seeds.MAX_SEEDS:,}; {seeds.MAX_LISTED_SEEDS:,} as a Python list"
        ),
        "Combinations of `sweep --set`, or runs of `evaluate`": f"{grid.MAX_COMBINATIONS:,}",
        "Items of an iterator passed to `Network`": f"{iterables.MAX_ITEMS:,}",
        "Outcomes or sends that one handler call yields": f"{outcomes.MAX_YIELDS:,}",
        "Nodes with a `partitions` budget": f"{partitions.MAX_SPLIT_NODES}",
        "Scenario or peers file": f"{size(toml.MAX_TOML_BYTES)}, {toml.MAX_TOML_NESTING} levels",
        "A scenario's possible links": f"{validation.MAX_LINKS:,}",
        "Each budget in `[free]`": f"{scenario_tables.MAX_BUDGET:,}",
        "Python file": size(projects.MAX_SOURCE_BYTES),
        "Graph": (
            f"{size_limit.MAX_GIVEN_NODES:,} nodes, {size_limit.MAX_CHARACTERS:,} characters"
            f" ({size_limit.MAX_ROW_CHARACTERS:,} a row), {size_limit.MAX_NESTING} levels,"
            " no XML entities"
        ),
        "Logs of one `--mobility`": (
            f"{log_rows.MAX_ROWS:,} rows; in each, {hunt.MAX_BROKERS} brokers,"
            f" {hunt.MAX_SUBSCRIBERS} subscribers, {timelines.MAX_DAYS} days, and as many"
            " characters as a graph"
        ),
        "Other JSON": f"about {parsing.MAX_JSON_NESTING:,} levels",
        "Trace": size(files.MAX_TRACE_BYTES),
        "Logs of one run": f"{size(reader.MAX_TOTAL_BYTES)}, {size(lines.MAX_LINE_BYTES)} a line",
        "Sweep or checkpoint": (
            f"{size(files.MAX_MANIFEST_BYTES)} a manifest,"
            f" {size(parquet.MAX_UNPACKED_BYTES)} an uncompressed Parquet file"
        ),
        "Secret": size(secret.MAX_BYTES),
        "Network line": (
            f"{size(wire.MAX_LINE_BYTES)}; {size(service.MAX_LIST_LINE_BYTES)} from a broker's"
            f" client, {size(auth.MAX_HANDSHAKE_BYTES)} before authentication,"
            f" {size(cluster.MAX_REPLY_BYTES)} to `run`"
        ),
        "Broker's client": (
            f"events of {size(content.MAX_EVENT_BYTES)} and {content.MAX_PAYLOAD_DEPTH} levels,"
            f" {content.MAX_FILTERS:,} filters of {size(content.MAX_FILTER_BYTES)}"
        ),
        "Request to `explore`": (
            f"{size(MAX_REQUEST_BYTES)}, {condition.MAX_LENGTH} characters a condition"
        ),
    }
    return table(["Input", "Maximum"], rows.items())
