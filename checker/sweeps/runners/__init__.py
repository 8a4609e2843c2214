"""Runs a sweep's independent jobs, on Spark or in this process.

Begin with `run_batches` in `pipeline.py`.
"""
