"""Runs many independent jobs, on Spark or in this process, and stores one Parquet row for each.

`pipeline` runs any `jobs` and skips those that a store (`storage`) has a result for. `sweep` builds
on it: it checks each configuration up to a state limit, then runs seeded random searches on those
that exceed it. `networks` plans the sweep of a Python model, and `scenarios` that of
TOML scenarios. `hunts` has other phases: it runs seeds, and shrinks some that fail.
`scopes` has a job for each configuration in each scope.
`answers` serves a search that asks for its jobs as it goes.
"""
