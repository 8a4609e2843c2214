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
        f" ({whole['states']:,} states), roamcheck takes {ratio:.1f} times as long as Spin,"
        f" including Spin's C compilation (one core, {whole['processor']}).\n"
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
    result = load_results("sweeps")
    rows = [
        ["throughput relative to one process, after start-up", f"{result['ratio']}×"],
        ["overhead per job", f"{result['overhead per job, ms']:.1f} ms"],
        ["median time to the first result", f"{median(result['first result, s']):.0f} s"],
        ["time to start the Spark session", f"{result['session, s']:.0f} s"],
        ["load average at the start", result["load before"]],
    ]
    header = [f"{result['jobs']:,} jobs", f"`{result['master']}`"]
    return f"{table(header, rows, 1)}\n\n{spark_conditions(result)}"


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
