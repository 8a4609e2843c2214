"""Run many independent jobs (a *sweep*), on Spark or locally, and store a Parquet row for each.

For example, the random run with seed 7 takes this path:

1. `plans/hunts/plan.py` puts the seed into a `Batch` of jobs (`jobs.py`).
2. `runners/pipeline.py` skips the seed if it has a row. Otherwise `runners/tasks.py` puts it into a
   task, which `runners/spark_runner.py` submits.
3. On the executor, `plans/hunts/worker.py` runs the seed, and returns a `JobRow` (`schema.py`).
4. `stores/` keeps the task's rows as one Parquet file. Rows are the only record of progress, so a
   killed driver loses nothing.
5. If the run has failed, the plan may add a second job, which shrinks the failure.
6. `report/verdict.py` says whether the rows pass, and `report/summary.py` summarizes them.

Imports go from `report/` to `plans/`, `runners/`, `stores/` and the files beside this one.
"""
