"""A PySpark worker daemon that loads the engine before forking, saving seconds per worker.

`roamcheck.checker.cluster.session` selects it when roamcheck is installed on the executors.
"""

from __future__ import annotations

import gc
from contextlib import suppress
from functools import cache
from importlib import import_module

lazy from pyspark.daemon import manager

from roamcheck.nodes import module_roles as roles
lazy from roamcheck.native import is_built

lazy from .failures import package_versions

PRELOADED_MODULES = (
    "pyarrow.parquet",
    "pyspark.worker",
    "pyspark.sql.conversion",
    "pyspark.sql.pandas.serializers",
    *roles.PRELOADED_ON_SPARK,
)


@cache
def warm_up_worker() -> None:
    """Import the compiled engine once for this process and its forks.

    `gc.freeze` hides its objects from the garbage collection that Spark runs after every task.
    """
    package_versions()  # hash the sources as they were imported, not as they may be later
    if is_built():
        import_module("roamcheck.checker.engines.compiled.engine")
    gc.collect()
    gc.freeze()


def main() -> None:
    """Preload the engine, then run PySpark's worker daemon."""
    # Preloading is optional: PySpark's internal modules vary between versions, and a task can
    # report a missing dependency while a dead daemon cannot.
    for name in PRELOADED_MODULES:
        with suppress(Exception):
            import_module(name)
    with suppress(Exception):
        import_module("roamcheck.checker.sweeps.plans.scenarios.worker").worker_caches()
    with suppress(Exception):
        import_module(roles.SPARK_DAEMON).warm_up_worker()  # not __main__'s copy
    manager()


if __name__ == "__main__":
    main()
