"""Lists the columns and aggregates that the report needs of each kind of sweep.

In a hunt, the jobs without a seed are findings. Only one table grows with the number of seeds: a
hunt's convergence times, since a median needs every value.
"""

from roamcheck.checker.sweeps.report.engines.tables import MADE, GroupBy, Layout

# The columns in which all jobs of a configuration agree.
CONFIGURATION = (
    *("number", "place", "network", "label", "scenario", "protocol", "readings", "world"),
    *("in_flight", "bounce", "client_links", "radio"),
)
JOB_COLUMNS = (
    *CONFIGURATION,
    *("job", "engine", "seed", "outcome", "params", "complete", "bounded", "states", "runs"),
    *("error", "seconds", "fault_model", "loss", "keyed_loss", "passes_strict"),
)
AGGREGATES = {
    # The time is summed as an integer, so that it does not depend on the order of the jobs.
    "work": GroupBy(
        (*CONFIGURATION, "searched", "outcome", "bounded", "passes_strict", "has_runs"),
        sums=("states", "runs", "microseconds"),
    ),
    "verdicts": GroupBy(
        ("number", "searched", "engine", "outcome"),
        items="verdicts",
        fields=("property", "verdict", "length", "why"),
    ),
    "violations": GroupBy(
        ("number", "searched"), items="traces", fields=("property", "promised", "length", "cause")
    ),
    "passed": GroupBy(("protocol",), items="lines"),
}
SWEEP_LAYOUT = Layout(JOB_COLUMNS, AGGREGATES)
_KIND = ("failed_property", "failed_conjunct", "suspected")
# In a hunt, only the few shrunk failures have traces, so `jobs` can include the traces.
BRIEF_HUNT_LAYOUT = Layout(
    (
        *("job", "number", "label", "seed", "outcome", "runs", "error", "seconds", *_KIND),
        *("brokers", "subscribers", "moves", "steps", "shrunk_seed", "scenario", "scenario_text"),
        *("cause_key", "cause_text", "cause_readings", "traces", "pair"),
        *("cause_functions", "base_outcome", "blame", "nodes", "graph", "links", "place"),
        *("convergence", "result", "fails_with", "passes_with", "move_counts"),
    ),
    {
        "work": GroupBy(
            ("number", "searched", "outcome", "brokers", "nodes", "blame", *_KIND), sums=("steps",)
        ),
        "verdicts": GroupBy(
            ("number", "searched", "failed_property", "suspected"),
            items="verdicts",
            fields=("property", "why"),
        ),
        "moves": GroupBy(("number", "searched", *MADE.values())),
        "convergence": GroupBy(("number", "nodes", "convergence")),
        "pairs": GroupBy(("number", "pair")),  # only the first seeds compare costs
    },
)
HUNT_LAYOUT = Layout(
    BRIEF_HUNT_LAYOUT.columns,
    {**BRIEF_HUNT_LAYOUT.aggregates, "passed": GroupBy(("number",), items="lines")},
)
CONVERGENCE_LAYOUT = Layout(
    ("job", "number", "seed", "runs", "error", "seconds", "nodes", "convergence"),
    {"convergence": HUNT_LAYOUT.aggregates["convergence"]},
)
