"""Turn a sweep's options into jobs, and run each job. Begin with `SweepPlan` in `sweep.py`."""
