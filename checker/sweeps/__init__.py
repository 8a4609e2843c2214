"""Runs the jobs of a sweep, on Spark or locally, and stores a Parquet row for each.

This is a parameter sweep, run as a bag of independent tasks. Ours is resumable: it keys each job by
a hash of its inputs, and runs only the jobs that have no result yet.

    plans/     options → jobs, and one job → one row
    runners/   jobs → tasks → waves, on Spark or in local processes
    stores/    rows → files, and files → rows
    report/    rows → totals → summaries → words

Imports go from `report/` to `plans/`, `runners/`, `stores/` and the files beside this one. Rows are
the only record of progress, so a killed driver loses no finished task. docs/internals/one-seed.md
follows one seed through the four folders. They share these words:

* A *configuration* is one combination of the swept settings. A row's `number` identifies it.
* A *job* is one independent check, random run or shrinking, and adds one row. A retry adds another
  row. One of them counts, and supersedes the others.
* An *exploration* is the exhaustive check of a configuration.
* A *finding* is a failed run, shrunk to a small counterexample.
* A *base* is the protocol that a variant or mutant changes.
* A *workload* is the sizes of random runs, and their kinds of move. A *cell* is one protocol or
  model, with its settings, under one workload and at one rate of loss.
* A *wave* is a few tasks that the driver submits as one Spark job. A task runs several of our jobs.
* A *span* is adjacent rows with consecutive seeds.
* The *manifest*, `sweep.json`, records what the rows depend on.
"""
