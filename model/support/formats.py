"""The markers, such as "roamcheck-trace/5", that give the format and version of each stored file.

Adding a key or a column keeps a format's version. Any other change needs a new version and a
migration; see docs/reference/compatibility.md.
"""

from __future__ import annotations

from typing import Final

SCENARIO: Final = "roamcheck-scenario/5"
TRACE: Final = "roamcheck-trace/5"
NETWORK_TRACE: Final = "roamcheck-network-trace/6"
LOG: Final = "roamcheck-log/4"
NETWORK: Final = "roamcheck-network/1"
SWEEP: Final = "roamcheck-sweep/13"
OUTCOMES: Final = "roamcheck-outcomes/2"  # the results of one job of `sweep --deviations`
COMPARISON: Final = "roamcheck-comparison/2"
GRID: Final = "roamcheck-grid/1"
EVALUATION: Final = "roamcheck-evaluation/1"
DATABASE: Final = "roamcheck-database/1"
CHECKPOINT: Final = "roamcheck-checkpoint 1"
FRONTIER: Final = "roamcheck-frontier 2"
BROKER_DATA: Final = "roamcheck-broker-data/2"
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
