"""Say what the runs have done, and warn if a pass means less than it seems to.

Nothing here changes a seed's run. What the runs add up to does not depend on their order, so one
process, several workers and Spark give the same warnings.
"""
