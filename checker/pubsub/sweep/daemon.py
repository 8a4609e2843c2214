"""A PySpark worker daemon that loads the engine before forking, saving seconds per worker.

`roamcheck.checker.spark.session` selects it when roamcheck is installed on the executors.
"""

from __future__ import annotations

from contextlib import suppress
from importlib import import_module

PRELOADED_MODULES = (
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
    for name in PRELOADED_MODULES:
        with suppress(Exception):
            import_module(name)
    with suppress(Exception):
        from .spark_executor import warm_up_worker

        warm_up_worker()
    manager()


if __name__ == "__main__":
    main()
