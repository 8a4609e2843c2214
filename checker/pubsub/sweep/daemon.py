"""Spark's daemon of Python processes, with the engine loaded before it forks any of them: each then
begins at once.

`session.py` names it where executors find roamcheck by themselves.  Spark's own imports nothing,
so that every process takes seconds to begin.
"""

from __future__ import annotations

from contextlib import suppress
from importlib import import_module

USED = (
    "pyarrow.parquet",
    "pyspark.worker",
    "pyspark.sql.conversion",
    "pyspark.sql.pandas.serializers",
    "roamcheck.checker.engines.distributed.tasks",
)


def main() -> None:
    """Preload the engine, then run PySpark's worker daemon."""
    from pyspark.daemon import manager

    # Preloading is optional: PySpark's internal modules vary between versions, and a task can
    # report a missing dependency while a dead daemon cannot.
    for name in USED:
        with suppress(Exception):
            import_module(name)
    with suppress(Exception):
        from .spark_executor import warm

        warm()
    manager()


if __name__ == "__main__":
    main()
