"""The tables of docs/performance.md, and the README's headline figures."""

from statistics import median

from .tables import Record, code, load_results, table


def headlines() -> str:
    """Return the README's comparison with Spin: a user-written model, and the best scenario."""
    whole, search = load_results("whole_command"), load_results("engines")
    ratio = median(times["roamcheck"] / times["spin"] for times in whole["rounds"])
    best = {run["contender"]: run for run in search["runs"] if run["scenario"] == "peers-e"}
    ours, spin = best["tabled-1"], best["spin"]
    assert ours["states"] == spin["states"]
    return (
        "* **Speed of a user-written model, whole command.** On Lamport's mutual exclusion"
        f" ({whole['states']:,} states, frozen nodes), roamcheck takes {ratio:.1f} times as long"
        f" as Spin, including Spin's C compilation (one core, {whole['processor']}).\n"
        "* **Speed of our best scenario, search time only.** `peers-e`"
        f" ({ours['states']:,} states) takes {ours['median']:.1f} s against Spin's"
        f" {spin['median']:.1f} s, both without partial-order reduction (one core,"
        f" {search['processor']}). Spin stores whole states, roamcheck fingerprints."
    )


def whole_command_table() -> str:
    """Return the whole-command times with their commands, spread and machine."""
    result = load_results("whole_command")
    rounds, commands = result["rounds"], result["commands"]
    labels = {name: f"`{command}`" for name, command in commands.items()}
    labels["verifier"] = "of which `./pan`"
    rows = [
        [label, f"{median(times[name] for times in rounds):.1f} s"]
        for name, label in labels.items()
    ]
    ratios = [times["roamcheck"] / times["spin"] for times in rounds]
    versions = ", ".join(f"{name} {version}" for name, version in result["versions"].items())
    return (
        f"{table(['command', 'median wall time'], rows, 1)}\n\n"
        f"Both find {result['states']:,} states. roamcheck takes {median(ratios):.1f} times as long"
        f" as Spin: the median ratio of {len(rounds)} alternating runs, which range from"
        f" {min(ratios):.1f} to {max(ratios):.1f}.\n{versions}; {result['processor']},"
        f" {result['cores']} cores, load average {result['load_average']} at the start."
    )


def class_node_table() -> str:
    """Return the CPU time of each model with frozen nodes and with class nodes."""
    result = load_results("class_nodes")
    rows = []
    for model in result["models"]:
        rounds = model["rounds"]
        seconds = (
            f"{median(times[kind] for times in rounds):.1f} s" for kind in ("frozen", "class")
        )
        ratio = median(times["class"] / times["frozen"] for times in rounds)
        rows.append([f"`{model['model']}`", f"{model['states']:,}", *seconds, f"{ratio:.2f}×"])
    header = ["model", "states", "frozen nodes", "class nodes", "ratio"]
    return f"{table(header, rows, 1)}\n\n{check_method(result, len(result['models'][0]['rounds']))}"


def timed_table() -> str:
    """Return the states per CPU second of a timed and an untimed network."""
    result, rows = load_results("timed"), []
    for model, states in result["states"].items():
        seconds = median(times[model] for times in result["rounds"])
        rate = round(states / seconds, -3)
        rows.append([f"`{model}`", f"{states:,}", f"{seconds:.1f} s", f"{rate:,.0f}"])
    header = ["model", "states", "CPU time", "states per CPU second"]
    return f"{table(header, rows, 1)}\n\n{check_method(result, len(result['rounds']))}"


def check_method(result: Record, rounds: int) -> str:
    """Return the command, versions and machine of a benchmark that times `roamcheck check`."""
    method = f"Medians of {rounds} alternating runs" if rounds > 1 else "One run each"
    versions = ", ".join(f"{name} {version}" for name, version in result["versions"].items())
    return (
        f"{method} of `roamcheck check MODEL {result['options']}`.\n"
        f"{versions}; {result['processor']}, {result['cores']} cores, load average"
        f" {result['load_average']} at the start."
    )


def engine_table() -> str:
    """Return the search time and peak memory of each engine on each scenario."""
    result = load_results("engines")
    header = ["scenario", "engine", "states", "transitions", "median time", "peak memory"]
    rows = [
        [
            f"`{run['scenario']}`",
            run["contender"],
            f"{run['states']:,}",
            f"{run['transitions']:,}",
            f"{run['median']:.2f} s",
            f"{run['megabytes']:,} MB",
        ]
        for run in result["runs"]
    ]
    versions = ", ".join(
        f"{name} {result['versions'][name]}" for name in ("roamcheck", "python", "numpy", "numba")
    )
    machine = f"{result['processor']}, {result['cores']} cores"
    return f"{table(header, rows, 2)}\n\n{versions}; {machine}."


def sampling_table() -> str:
    """Return the median number of executions that each strategy needs to find a known bug."""
    result = load_results("hunts")
    rows = [
        [f"`{name}`", *(row["medians"][key] for key in ("targets", "random", "swarm"))]
        for name, row in result["scenarios"].items()
    ]
    header = ["scenario", *code(["hypothesis", "random", "swarm"])]
    note = f"Medians of {result['seeds']} seeds; roamcheck {result['versions']['roamcheck']}."
    return f"{table(header, rows, 1)}\n\n{note}"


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
    if ratio := timing["ratio_after_startup"]:
        net_times = (f"{median(run['seconds']) - run['startup']:.1f} s" for run in runs)
        times.append(["without start-up", *net_times, f"{ratio:.2f}×"])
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


def tool_table() -> str:
    """Return the speed of proofs, log validation and a broker on TCP."""
    proofs, runs, relay = map(load_results, ("proofs", "runs", "relay"))
    results = {
        "proofs.py": f"all proofs take {proofs['seconds']:.0f} s on one core",
        "runs.py speed": f"`validate` checks {runs['speed']['999999 lines']:,} lines per second"
        " in a million-line log of a three-node ring",
        "relay.py": f"a `phoenix` broker forwards {relay['broker']:,} events per second over TCP;"
        f" a plain JSON relay, {relay['relay']:,}",
    }
    rows = [[f"`python benchmarks/{script}`", result] for script, result in results.items()]
    return table(["command", "result"], rows)
