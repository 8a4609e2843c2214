"""The tables of docs/appendix/benchmarks.md, except those of speed.py."""

from statistics import median

from .tables import Record, code, load_results, table


def sampling_table() -> str:
    """Return the ratios of runs and CPU time that two strategies need to find a known bug."""
    result = load_results("hunts")
    gains = [
        [f"the {label} hunts", *("{:.2f} ({:.2f} to {:.2f})".format(*gain[c]) for c in gain)]
        for label, gain in result["gains"].items()
    ]
    versions = ", ".join(f"{name} {version}" for name, version in result["versions"].items())
    return (
        f"{table(['`swarm` over `hypothesis`', 'runs', 'CPU time'], gains, 1)}\n\n"
        f"Means of {result['seeds']} seeds, without imports and shrinking; the ratios are geometric"
        " means, with 95% bootstrap intervals.\n"
        f"{versions};"
        f" {result['processor']}, load average {result['load_average']} at the start."
    )


def spark_conditions(result: Record) -> str:
    """Return the versions and machine of a Spark benchmark."""
    return (
        f"roamcheck {result['roamcheck']}, PySpark {result['pyspark']}; {result['cores']} cores,"
        f" {result.get('processor', 'processor not recorded')}."
    )


def cluster_model_table() -> str:
    """Return how busy the modelled cluster is, and how the model compares with local Spark."""
    result = load_results("cluster_model")
    check = result["validation"]
    sizes = (f"{hunt['seeds']:,} seeds" for hunt in result["shared"]["hunts"])
    header = [f"{result['slots']:,} slots busy, modelled (with closing summary)", *sizes]
    rows = [
        [label, *map("{busy:.0%} ({busy_with_summary:.0%})".format_map, result[key]["hunts"])]
        for label, key in (("shared disk", "shared"), ("no shared disk", "unshared"))
    ]
    return (
        f"{table(header, rows, 1)}\n\n"
        f"A seed takes {result['seconds_per_seed'] * 1000:.0f} ms. On local Spark, {check['slots']}"
        f" sleeping slots were {check['real']['busy']:.0%} busy, and the model says"
        f" {check['modelled']['busy']:.0%}. Load average {max(check['load_before_and_after'])};"
        f" {result['cores']} cores, {result['processor']}."
    )


def sweep_overhead_table() -> str:
    """Return a sweep's throughput on Spark against one process."""
    result = load_results("sweeps")
    timing = result["throughput"]
    runs = timing["single"], timing["spark"]
    times = [
        [
            "whole command",
            *(f"{median(r['seconds']):.1f} s" for r in runs),
            f"{timing['ratio']:.2f}×",
        ]
    ]
    workload = f"{timing['jobs']:,} jobs of {timing['states']:,} states"
    return (
        f"{table([workload, 'one process', *code([result['master']]), 'speedup'], times, 1)}\n\n"
        f"Measured with `--jobs {timing['jobs']} --rounds {len(timing['spark']['seconds'])}` at"
        f" load average {result['load_average']}; {spark_conditions(result)}"
    )
