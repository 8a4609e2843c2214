"""Parameter sweeps of Python models, in this process or on Spark.

Sweeps of TOML scenarios are in `roamcheck.checker.pubsub.sweep`.
"""
