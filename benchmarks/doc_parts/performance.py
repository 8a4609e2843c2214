"""The tables of docs/appendix/benchmarks.md, except those of speed.py."""

from statistics import median

from .tables import Record, code, load_results, table


def pair_table(name: str) -> str:
    """Return the CPU times of two commands on each model, and how they were measured."""
    result = load_results(name)
    rows = []
    for model in result["models"]:
        rounds = model["rounds"]
        seconds = (f"{median(times):.1f} s" for times in zip(*rounds, strict=True))
        ratio = median(second / first for first, second in rounds)
        rows.append([f"`{model['model']}`", f"{model['states']:,}", *seconds, f"{ratio:.2f}×"])
    commands = " and ".join(code(f"roamcheck {each}" for each in result["commands"].values()))
    versions = ", ".join(f"{name} {version}" for name, version in result["versions"].items())
    return (
        f"{table(['MODEL', 'states', *result['commands'], 'slowdown'], rows, 1)}\n\n"
        f"CPU time, medians of {len(rounds)} alternating runs of {commands}.\n"
        f"{versions}; {result['processor']}, {result['cores']} cores, load average"
        f" {result['load_average']} at the start."
    )


def sampling_table() -> str:
    """Return the runs and CPU seconds that each strategy needs to find a known bug."""
    result = load_results("hunts")
    strategies = ("hypothesis", "swarm", "random")
    rows = []
    for name, hunt in result["hunts"].items():
        costs = [f"{hunt[each]['runs']:,.0f} ({hunt[each]['cpu']:.2f} s)" for each in strategies]
        seconds = f"{hunt['check']['cpu']:.2f} s"
        rows.append([name, *costs, seconds if hunt["check"]["has_found"] else f"none in {seconds}"])
    gains = [
        [f"the {label} hunts", *("{:.2f} ({:.2f} to {:.2f})".format(*gain[c]) for c in gain)]
        for label, gain in result["gains"].items()
    ]
    versions = ", ".join(f"{name} {version}" for name, version in result["versions"].items())
    return (
        f"{table(['hunt', *code([*strategies, 'check --first'])], rows, 1)}\n\n"
        f"{table(['`swarm` over `hypothesis`', 'runs', 'CPU time'], gains, 1)}\n\n"
        f"Means of {result['seeds']} seeds, without imports and shrinking; the ratios are geometric"
        " means, with 95% bootstrap intervals.\n"
        f"`check` ran once, for at most {result['max_states']:,} states. {versions};"
        f" {result['processor']}, load average {result['load_average']} at the start."
    )


def spark_conditions(result: Record) -> str:
    """Return the versions and machine of a Spark benchmark."""
    return (
        f"roamcheck {result['roamcheck']}, PySpark {result['pyspark']}; {result['cores']} cores,"
        f" {result.get('processor', 'processor not recorded')}."
    )


def spark_engine_table() -> str:
    """Compare the Spark engine with the compiled engine, with a column per scenario."""
    result = load_results("distributed")
    templates = {
        "states": "{spark[states]:,}",
        "search time, compiled / Spark": "{tabled[seconds]:.1f} / {spark[seconds]:.1f} s",
        "whole command, compiled / Spark": "{tabled[wall]:.1f} / {spark[wall]:.1f} s",
        "CPU time, compiled / Spark": "{tabled[processor]:.1f} / {spark[processor]:.1f} s",
        "Spark: time per level": "{spark[level]:.2f} s",
        "Spark: shuffle per state": "{spark[octets]:.0f} bytes",
        "peak of driver / JVM / worker": "{spark[driver]} / {spark[java]} / {spark[python]} MB",
        "load average": "{load}",
    }
    runs = result["runs"]
    rows = [[label, *map(template.format_map, runs)] for label, template in templates.items()]
    header = ["", *code(run["scenario"] for run in runs)]
    return f"{table(header, rows, 1)}\n\n{spark_conditions(result)}"


def cluster_model_table() -> str:
    """Return how busy the modelled cluster is, and how the model compares with local Spark."""
    result = load_results("cluster_model")
    check = result["validation"]
    sizes = (f"{hunt['seeds']:,} seeds" for hunt in result["shared"]["hunts"])
    header = [f"{result['slots']:,} slots busy, modelled", *sizes]
    rows = [
        [label, *(f"{hunt['busy']:.0%}" for hunt in result[key]["hunts"])]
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
    """Return a sweep's throughput on Spark against one process, and the driver's memory."""
    result = load_results("sweeps")
    timing, (small, large) = result["throughput"], result["memory"]
    runs = timing["single"], timing["spark"]
    times = [
        [
            "whole command",
            *(f"{median(r['seconds']):.1f} s" for r in runs),
            f"{timing['ratio']:.2f}×",
        ]
    ]
    memory = [
        [label, f"{small[key]:,} MB", f"{large[key]:,} MB", f"{large[key] / small[key] - 1:+.0%}"]
        for label, key in (("Python", "python"), ("JVM", "jvm"))
    ]
    workload = f"{timing['jobs']:,} jobs of {timing['states']:,} states"
    sizes = (f"{run['jobs']:,} jobs" for run in (small, large))
    return (
        f"{table([workload, 'one process', *code([result['master']]), 'speedup'], times, 1)}\n\n"
        f"{table(['peak memory of the driver', *sizes, 'growth'], memory, 1)}\n\n"
        f"Measured with `--jobs {timing['jobs']} --rounds {len(timing['spark']['seconds'])}` at"
        f" load average {result['load_average']}; {spark_conditions(result)}"
    )


def sweep_seeds_table() -> str:
    """Return what a few seeds and many cost, in a sweep that is killed and resumed."""
    result = load_results("sweep_seeds")
    templates = {
        "driver's Python: peak memory": "{python:,} MB",
        "driver's Python: CPU": "{driver_cpu:,.0f} s",
        "JVM: peak memory": "{jvm:,} MB",
        "all processes: CPU": "{cpu:,} s",
        "files": "{files:,}",
        "folder": "{megabytes:,.0f} MB",
        "`grid.jsonl`": "{grid_bytes:,} bytes",
        "`report`: peak memory of Python": "{report_python:,} MB",
    }
    runs = [run | {"megabytes": run["bytes"] / 1e6} for run in result["seeds"]]
    rows = [[label, *map(template.format_map, runs)] for label, template in templates.items()]
    header = [*code([result["master"]]), *(f"{run['seeds']:,} seeds" for run in runs)]
    return (
        f"{table(header, rows, 1)}\n\n"
        f"Measured at load average {result['load_average']}; {spark_conditions(result)}"
    )


def tool_table() -> str:
    """Return the speed of log validation and a broker on TCP."""
    runs, relay = map(load_results, ("runs", "relay"))
    results = {
        "runs.py speed": f"`validate` checks {runs['speed']['999999 lines']:,} lines per second"
        " in a million-line log of a three-node ring",
        "relay.py": f"a `phoenix` broker forwards {relay['broker']:,} events per second over TCP;"
        f" a plain JSON relay, {relay['relay']:,}. An [application broker](../guides/brokers.md)"
        f" delivers {relay['application']:,} from client to client, in batches:"
        f" {relay['application_ratio']} times the relay (median of alternating runs). It occupies"
        f" {relay['application_mib'][0]} MiB after 10,000 events and"
        f" {relay['application_mib'][1]} MiB after 100,000. Both fall in its first minute, in which"
        " a broker keeps events",
    }
    rows = [[f"`python benchmarks/{script}`", result] for script, result in results.items()]
    return table(["command", "result"], rows)
