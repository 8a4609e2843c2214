"""The markers, such as "roamcheck-trace/6", that give the format and version of each stored file.

Adding a key or a column keeps a format's version. Any other change needs a new version and a
migration; see docs/formats.md, whose table is generated from the comments beside the markers.
"""

from __future__ import annotations

from typing import Final

SCENARIO: Final = "roamcheck-scenario/5"  # a scenario
TRACE: Final = "roamcheck-trace/6"  # a scenario's trace
NETWORK_TRACE: Final = "roamcheck-network-trace/7"  # a network's trace
LOG: Final = "roamcheck-log/4"  # a node's log
NETWORK: Final = "roamcheck-network/1"  # the parameters of logs
SWEEP: Final = "roamcheck-sweep/14"  # a sweep or evaluation
OUTCOMES: Final = "roamcheck-outcomes/2"  # the results of one job of `sweep --deviations`
COMPARISON: Final = "roamcheck-comparison/2"  # a comparison
GRID: Final = "roamcheck-grid/1"  # an old grid, which is only read
EVALUATION: Final = "roamcheck-evaluation/1"  # an evaluation's table
DATABASE: Final = "roamcheck-database/1"  # the folder of `hunt --database`
CHECKPOINT: Final = "roamcheck-checkpoint 1"  # a checkpoint
FRONTIER: Final = "roamcheck-frontier 2"  # a checkpoint on Spark
BROKER_DATA: Final = "roamcheck-broker-data/2"  # a broker's data
RESULT: Final = "roamcheck-result/1"  # a record of `--json`
MARKERS: Final = (
    SCENARIO,
    TRACE,
    NETWORK_TRACE,
    LOG,
    NETWORK,
    SWEEP,
    OUTCOMES,
    COMPARISON,
    GRID,
    EVALUATION,
    DATABASE,
    CHECKPOINT,
    FRONTIER,
    BROKER_DATA,
)

SCENARIO_MANIFEST: Final = "scenario.toml"  # the file that names the model in a folder of logs
VARIANT_COMMENT: Final = "# variant: "  # begins `SCENARIO_MANIFEST` if the nodes ran a variant
UPGRADE_HINT: Final = "upgrade roamcheck to open it"
