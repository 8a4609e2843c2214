"""Turn a question into jobs, and a job into a row. Begin with `SweepPlan` in `sweep.py`."""
