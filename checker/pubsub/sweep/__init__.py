"""Parameter sweeps over TOML scenarios.

A sweep has two phases. It first model-checks every configuration up to a state limit, then runs
seeded random searches on those that hit the limit. Jobs are grouped into deterministic chunks, each
written atomically to Parquet, so a sweep can be resumed and Spark can retry tasks. Reports are SQL
queries over those files.
"""
