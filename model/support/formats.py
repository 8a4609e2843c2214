"""The markers, such as "roamcheck-trace/4", that give the format and version of each stored file.

Adding a key or a column keeps a format's version. Any other change needs a new version and a
migration; see docs/reference/compatibility.md.
"""

from __future__ import annotations

from typing import Final

# Version 2 of scenarios and their traces adds subscribers that publish, and replay by timestamp.
# Version 3 adds `subscribe`, `unsubscribe` and `join` to `[free]`, version 4 variants to
# `[expect]`, and version 5 `accept`. The oldest version that suffices is written.
SCENARIO: Final = "roamcheck-scenario/5"
SCENARIO_4: Final = "roamcheck-scenario/4"
SCENARIO_3: Final = "roamcheck-scenario/3"
SCENARIO_2: Final = "roamcheck-scenario/2"
SCENARIO_1: Final = "roamcheck-scenario/1"
# Version 4 of a trace adds cycles whose numbers keep rising.
TRACE: Final = "roamcheck-trace/4"
TRACE_3: Final = "roamcheck-trace/3"
TRACE_2: Final = "roamcheck-trace/2"
TRACE_1: Final = "roamcheck-trace/1"
NETWORK_TRACE: Final = "roamcheck-network-trace/6"  # written if nodes may have just booted
NETWORK_TRACE_5: Final = "roamcheck-network-trace/5"  # written if class nodes read clocks
NETWORK_TRACE_4: Final = "roamcheck-network-trace/4"
NETWORK_TRACE_3: Final = "roamcheck-network-trace/3"  # written for programs
NETWORK_TRACE_2: Final = "roamcheck-network-trace/2"
NETWORK_TRACE_1: Final = "roamcheck-network-trace/1"  # still written if nothing newer is needed
LOG: Final = "roamcheck-log/4"  # for logs in which the repair lists filters or states their version
LOG_3: Final = "roamcheck-log/3"  # for logs with clock readings
LOG_2: Final = "roamcheck-log/2"
LOG_1: Final = "roamcheck-log/1"  # still written for logs that need nothing newer
NETWORK: Final = "roamcheck-network/1"
SWEEP: Final = "roamcheck-sweep/12"
OUTCOMES: Final = "roamcheck-outcomes/2"  # the results of one job of `sweep --deviations`
COMPARISON: Final = "roamcheck-comparison/2"
GRID: Final = "roamcheck-grid/1"
EVALUATION: Final = "roamcheck-evaluation/1"
DATABASE: Final = "roamcheck-database/1"
CHECKPOINT: Final = "roamcheck-checkpoint 1"
FRONTIER: Final = "roamcheck-frontier 2"
BROKER_DATA: Final = "roamcheck-broker-data/1"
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
