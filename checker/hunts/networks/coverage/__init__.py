"""Report what the random runs have exercised, and warn if a pass means less than it seems to.

This is vacuity detection, from what the runs did instead of from the formulas. Nothing here changes
a run. The totals do not depend on the order of the runs, so one process, several workers and Spark
give the same warnings.
"""
