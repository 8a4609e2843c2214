"""Fills the generated parts of README.md, FINDINGS.md and the pages in docs/: transcripts of
commands, faults with their charts, tables.

    python benchmarks/readme.py            # rewrite them
    python benchmarks/readme.py --check    # exit 1 when they differ from what is there
    python benchmarks/readme.py --only speed    # only the parts whose WHAT starts with this

A generated part stands between `<!-- generated: WHAT -->` and `<!-- end -->`.  WHAT is one of
these:

    $ roamcheck …                         a command whose output is shown
    fault SCENARIO PROPERTY LINES …
            the shortest counterexample as a chart; it must pass the printed LINES ("Alg. 6 l.28,
            Alg. 4 l.20")
    verdicts printed|amended              a table from tests/agreement/real.json
    file PATH                             a Python file, without its double blank lines
    help                                  what each command says of itself
    readings                              a table of the registry
    worlds                                what holds on an ideal network alone
    sweep printed|amended|asked
            a table from benchmarks/results/sweep_table.json, or the command that it is of
    engines                               a table from benchmarks/results/engines.json
    speed headlines|table                 the comparison with Spin, from whole_command.json too
    evaluation                            a table from benchmarks/results/evaluation.json
    deliveries                            from the same file: the repaired protocol against AODV
    runs                                  a table from benchmarks/results/runs.json
    listing families costs ingredients large              what repaired_tables.py makes
    roaming handoffs                      what roaming.py makes
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median
from typing import Any

import click
import roaming
from repaired_tables import PARTS

from roamcheck.app.cli import commands as program
from roamcheck.app.commands.radio_simulation import published_metrics
from roamcheck.checker.pubsub.scenario_files import load_scenario
from roamcheck.spec.properties import PROPERTIES, not_applicable
from roamcheck.spec.protocols import OVERLAY, PROTOCOLS
from roamcheck.spec.readings import READINGS

ROOT = Path(__file__).parent.parent
DOCUMENTS = [ROOT / "README.md", ROOT / "FINDINGS.md", *sorted((ROOT / "docs").rglob("*.md"))]
TABLE, IDEAL = (ROOT / "tests" / "agreement" / f"{world}.json" for world in ("real", "ideal"))
RESULTS = ROOT / "benchmarks" / "results" / "engines.json"
EVALUATION = ROOT / "benchmarks" / "results" / "evaluation.json"
RUNS = ROOT / "benchmarks" / "results" / "runs.json"
WHOLE_COMMAND = ROOT / "benchmarks" / "results" / "whole_command.json"
OWN = ("mft-pubsub", "aodv")  # what the papers measured
SWEEP = ROOT / "benchmarks" / "results" / "sweep_table.json"
PART = re.compile(r"<!-- generated: (.*?) -->\n.*?<!-- end -->", re.DOTALL)


def by_messages(scenario: str) -> bool:
    """Its overlay is one by messages, which has findings of its own."""
    return load_scenario(scenario).overlay is not None


def shortest(readings: str) -> dict[tuple[str, str], tuple[int, str]]:
    """(protocol, property) → (length, scenario) of the shortest counterexample on any bundled
    scenario; of the overlay alone, or where the overlay is not one by messages.
    """
    best: dict[tuple[str, str], tuple[int, int, str]] = {}
    for key, row in json.loads(TABLE.read_text()).items():
        scenario, protocol, under = key.split()
        if under == readings and by_messages(scenario) == (protocol == OVERLAY):
            for prop, length in row["violated"].items():
                found = (length, row["states"], scenario)
                best[protocol, prop] = min(best.get((protocol, prop), found), found)
    return {pair: (length, scenario) for pair, (length, _, scenario) in best.items()}


def verdicts(readings: str) -> str:
    """A row for each property, a column for each protocol: the length of the
    shortest counterexample, or that none exists.
    """
    found = shortest(readings)
    lines = [
        "| property | " + " | ".join(f"`{name}`" for name in PROTOCOLS) + " |",
        "|---|" + "---|" * len(PROTOCOLS),
    ]
    for info in PROPERTIES.values():
        if info.only == OVERLAY or info.reading is not None:
            continue
        cells = []
        for protocol in PROTOCOLS.values():
            if not_applicable(info, protocol):
                cells.append("–")
            elif (protocol.name, info.name) not in found:
                cells.append("holds")
            else:
                length, scenario = found[protocol.name, info.name]
                trace = f"../../traces/{protocol.name}.{info.name}.jsonl"
                cells.append(
                    f"[{length}]({trace}) {scenario}"
                    if readings == "printed"
                    else f"{length} {scenario}"
                )
        lines.append(
            f"| `{info.name}`{'' if info.required else ' ¹'} | " + " | ".join(cells) + " |"
        )
    return "\n".join(lines)


def worlds() -> str:
    """On how many scenarios something that is promised holds on an ideal network
    alone, and the shortest run that shows it, by protocol.
    """
    real, ideal = (json.loads(table.read_text()) for table in (TABLE, IDEAL))
    same, lines = (
        [],
        [
            (
                "| protocol | readings | scenarios on which something holds ideally alone | the"
                " shortest run |"
            ),
            "|---|---|--:|---|",
        ],
    )
    for protocol, readings in (
        (name, readings) for name in PROTOCOLS for readings in ("printed", "amended")
    ):
        mine = [
            key
            for key in real
            if key.split()[1:] == [protocol, readings] and not by_messages(key.split()[0])
        ]
        found = [
            (length, real[key]["states"], key.split()[0], prop)
            for key in mine
            for prop, length in real[key]["violated"].items()
            if PROPERTIES[prop].required and prop not in ideal[key]["violated"]
        ]
        if found:
            length, _, scenario, prop = min(found)
            told = f"{length} steps: `{scenario}`, `{prop}`"
            lines.append(
                f"| `{protocol}` | {readings} | {len({scenario for _, _, scenario, _ in found})} of"
                f" {len(mine)} | {told} |"
            )
        else:
            same.append(f"`{protocol}` {readings}")
    return "\n".join([*lines, "", f"The same holds in both worlds: {', '.join(same)}."])


def called(words: list[str], scratch: str) -> str:
    """Run roamcheck in a folder and return its standard output. Exit if there is none."""
    environment = {**os.environ, "COLUMNS": "150", "NO_COLOR": "1"}
    command = [sys.executable, "-m", "roamcheck", *words]
    process = subprocess.run(
        command, capture_output=True, text=True, cwd=scratch, env=environment, check=False
    )
    if not process.stdout:
        sys.exit(f"roamcheck {shlex.join(words)} printed nothing:\n{process.stderr}")
    return process.stdout


def fault(argument: str) -> str:
    """The command, how long the shortest counterexample is, and its chart."""
    scenario, prop, cited, *options = shlex.split(argument)
    command = ["check", scenario, "--property", prop, *options]
    with tempfile.TemporaryDirectory() as scratch:
        verdict = json.loads(
            called([*command, "--no-reduction", "--traces", ".", "--json", "-"], scratch)
        )["properties"][prop]
        assert verdict["verdict"] == "violated", argument
        text = called(["replay", verdict["trace"]], scratch)
        chart = called(["replay", verdict["trace"], "--to", "mermaid"], scratch).rstrip()
    passed = lines_passed(text)
    for line in filter(None, cited.split(", ")):
        assert line in passed, f"{argument}: the run does not pass {line}"
    return (
        f"`roamcheck {shlex.join(command)}`: {verdict['length']} steps.\n\n```mermaid\n{chart}\n```"
    )


def lines_passed(text: str) -> set[str]:
    """Every printed line that a replay explains at its end: "Alg. 6 l.28"."""
    found = set()
    legend = re.findall(r"^ +\d+[a-z]+  \w+ (Alg\. \d+) l\.([\d–, ]+)$", text, re.MULTILINE)
    for algorithm, numbers in legend:
        for part in numbers.split(", "):
            first, _, last = part.partition("–")
            found |= {f"{algorithm} l.{n}" for n in range(int(first), int(last or first) + 1)}
    return found


def without_elapsed_time(output: str) -> str:
    """Remove the elapsed time that ends a summary line, since it differs from run to run."""
    return re.sub(r"; \d+\.\d+ s *$", "", output, flags=re.MULTILINE)


def transcript(command: str) -> str:
    """Return the command and its output as a code block, without the elapsed time."""
    words = shlex.split(command.removeprefix("$ "))
    assert words[0] == "roamcheck", command
    with tempfile.TemporaryDirectory() as scratch:  # where the command may write
        for folder in ("traces", "examples"):
            (Path(scratch) / folder).symlink_to(ROOT / folder)
        printed = called(words[1:], scratch)
    text = without_elapsed_time(printed)
    lines = "\n".join(line.rstrip() for line in text.rstrip().splitlines())
    return f"```\n{command}\n{lines}\n```"


def helps() -> str:
    """A section for each command, with its help."""
    context = click.Context(program)
    told = []
    for name in program.list_commands(context):
        command = program.get_command(context, name)
        under = sorted(command.commands) if isinstance(command, click.Group) else []
        for words in [[name], *([name, other] for other in under)]:
            text = called([*words, "--help"], ".").rstrip()
            told.append(f"{'#' * (len(words) + 1)} {' '.join(words)}\n\n```text\n{text}\n```")
    return "\n\n".join(told)


def readings() -> str:
    """A row for each reading, with the value of either named set."""
    lines = ["| reading | question | printed | amended | other values | source |", "|" + "---|" * 6]
    for reading in READINGS:
        amended = reading.amended or reading.printed
        others = [f"`{v}`" for v in reading.values if v not in (reading.printed, amended)]
        only = f" (`{'`, `'.join(reading.only)}`)" if reading.only else ""
        lines.append(
            f"| `{reading.name}` | {reading.question}{only} | `{reading.printed}` | `{amended}` |"
            f" {', '.join(others)} | {reading.source} |"
        )
    return "\n".join(lines)


def speed_headlines() -> str:
    """Return the README's comparison with Spin: a user-written model, and the best scenario."""
    whole = json.loads(WHOLE_COMMAND.read_text(encoding="utf-8"))
    ratio = median(times["roamcheck"] / times["spin"] for times in whole["rounds"])
    search = json.loads(RESULTS.read_text(encoding="utf-8"))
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


def speed_table() -> str:
    """Return the whole-command times with their commands, spread and machine."""
    result = json.loads(WHOLE_COMMAND.read_text(encoding="utf-8"))
    rounds, commands = result["rounds"], result["commands"]
    seconds = {name: median(times[name] for times in rounds) for name in rounds[0]}
    ratios = [times["roamcheck"] / times["spin"] for times in rounds]
    versions = ", ".join(f"{name} {version}" for name, version in result["versions"].items())
    return (
        "| command | median wall time |\n|---|--:|\n"
        f"| `{commands['roamcheck']}` | {seconds['roamcheck']:.1f} s |\n"
        f"| `{commands['spin']}` | {seconds['spin']:.1f} s |\n"
        f"| of which `./pan` | {seconds['verifier']:.1f} s |\n\n"
        f"Both find {result['states']:,} states. roamcheck takes {median(ratios):.1f} times as long"
        f" as Spin: the median ratio of {len(rounds)} alternating runs, which range from"
        f" {min(ratios):.1f} to {max(ratios):.1f}.\n{versions}; {result['processor']},"
        f" {result['cores']} cores, load average {result['load_average']} at the start."
    )


def deliveries() -> str:
    """Return a table that compares the repaired protocol with AODV by rate, events and delay."""
    cells: dict[str, dict[str, Any]] = {}
    for row in json.loads(EVALUATION.read_text(encoding="utf-8")):
        if row["speed"] in ("2", "10"):
            row["events"] = row["rate"] * row["to_receive"]
            label = f"{row['configuration']}, {row['speed']} m/s"
            cells.setdefault(label, {})[row["protocol"]] = row
    columns = {"rate": ".1%", "to_receive": ",.0f", "events": ",.0f", "delay": ".3f"}
    lines = [
        "| `mft-pubsub-r` / `aodv` | runs each | delivery rate | its denominator"
        " | events delivered | delay, s |",
        "|---|" + "--:|" * 5,
    ]
    more_events = lower_delay = higher_rate = 0
    for label, protocols in cells.items():
        repaired, aodv = protocols["mft-pubsub-r"], protocols["aodv"]
        assert len({row["runs"] for row in protocols.values()}) == 1, label
        pairs = (f"{repaired[key]:{form}} / {aodv[key]:{form}}" for key, form in columns.items())
        lines.append(f"| {label} | {aodv['runs']} | {' | '.join(pairs)} |")
        more_events += aodv["events"] > repaired["events"]
        lower_delay += aodv["delay"] < repaired["delay"]
        higher_rate += repaired["rate"] > aodv["rate"]
    summary = (
        f"**AODV delivers more events in {more_events} of {len(cells)} cells**, and has the lower"
        f" delay in {lower_delay}. `mft-pubsub-r` has the higher rate in {higher_rate}."
    )
    return "\n".join([*lines, "", summary])


def evaluation() -> str:
    """What share of the events arrived, in the papers' evaluation and in ours."""
    kept = json.loads(EVALUATION.read_text(encoding="utf-8"))
    found = {(of["configuration"], of["speed"], of["protocol"]): of for of in kept}
    protocols = list(dict.fromkeys(protocol for _, _, protocol in found))
    places = list(dict.fromkeys((name, speed) for name, speed, _ in found))
    lines = [
        "| | " + " | ".join(f"`{protocol}`" for protocol in protocols) + " | events twice, round |",
        "|---|" + "--:|" * (len(protocols) + 1),
    ]
    for name, speed in places:
        if speed not in ("2", "10"):
            continue
        row = []
        for protocol in protocols:
            theirs = published_metrics(name, speed, protocol) if protocol in OWN else None
            said = "" if theirs is None else f"{theirs['rate']:.0%} → "
            row.append(f"{said}{found[name, speed, protocol]['rate']:.1%}")
        printed = found[name, speed, "mft-pubsub"]
        row.append(f"{printed['twice']:.0f}, {printed['rounds']:.0f}")
        lines.append(f"| {name}, {speed} m/s | " + " | ".join(row) + " |")
    return "\n".join(lines)


def runs() -> str:
    """What real runs breached, by protocol."""
    kept = json.loads(RUNS.read_text(encoding="utf-8"))["runs"]
    asked = ("delivered", "no-duplicate", "no-routing-loop", "routing-converged")
    lines = ["| | runs | " + " | ".join(f"`{of}`" for of in asked) + " |", "|---|" + "--:|" * 5]
    for protocol, found in kept.items():
        shares = (f"{found.get(of, 0) / found['a run of the model']:.0%}" for of in asked)
        lines.append(f"| `{protocol}` | {found['a run of the model']} | {' | '.join(shares)} |")
    return "\n".join(lines)


def engines() -> str:
    """A row for each scenario, a column for each contender: rate and memory; with
    reductions, what is left of the states and how long it takes.
    """
    if not RESULTS.exists():
        return "No results are kept; `make bench` measures."
    kept = json.loads(RESULTS.read_text(encoding="utf-8"))
    runs = {(run["scenario"], run["contender"]): run for run in kept["runs"]}
    contenders = list(dict.fromkeys(contender for _, contender in runs))
    lines = [
        "| scenario | states | transitions | " + " | ".join(contenders) + " |",
        "|---|--:|--:|" + "---|" * len(contenders),
    ]
    for scenario in dict.fromkeys(name for name, _ in runs):
        mine = [runs.get((scenario, contender)) for contender in contenders]
        states, transitions = max((run["states"], run["transitions"]) for run in mine if run)
        lines.append(
            f"| `{scenario}` | {states:,} | {transitions:,} | "
            + " | ".join(cell(run) if run else "–" for run in mine)
            + " |"
        )
    versions = ", ".join(
        f"{name} {version}"
        for name, version in kept["versions"].items()
        if name in ("roamcheck", "python", "numpy", "numba")
    )
    return "\n".join(
        [
            *lines,
            "",
            (
                f"Thousand states a second and peak memory; medians. {versions};"
                f" {kept['processor']}, {kept['cores']} cores."
            ),
        ]
    )


def cell(run: dict[str, Any]) -> str:
    """What one contender did on one scenario."""
    memory = f"{run['megabytes']:,} MB"
    if run["reductions"]:
        return f"{run['states']:,} states in {run['median']:.2f} s, {memory}"
    return f"{run['states'] / run['median'] / 1000:,.0f} k/s, {memory}"


def sweep(readings: str) -> str:
    """A row for each property, a column for each protocol: how many scenarios violate it
    without losses, with one seen, and with one unseen.
    """
    if not SWEEP.exists():
        return (
            "No results are kept; `python benchmarks/sweeps.py --table DIR` condenses those of a"
            " sweep."
        )
    kept = json.loads(SWEEP.read_text(encoding="utf-8"))
    if readings == "asked":
        return swept(kept)
    counts = {
        (row["protocol"], row["property"], row["radio"]): row
        for row in kept["rows"]
        if row["readings"] == readings and row["asked"]
    }
    asked = [
        " · ".join(str(counts[name, "well-formed", radio]["asked"]) for radio in kept["radios"])
        for name in PROTOCOLS
    ]
    lines = [
        "| property | " + " | ".join(f"`{name}`" for name in PROTOCOLS) + " |",
        "|---|" + "---|" * len(PROTOCOLS),
    ]
    lines.append("| *of* | " + " | ".join(f"*{cell}*" for cell in asked) + " |")
    for info in PROPERTIES.values():
        cells = []
        for protocol in PROTOCOLS:
            rows = [
                row for radio in kept["radios"] if (row := counts.get((protocol, info.name, radio)))
            ]
            cells.append(
                " · ".join(
                    f"{row['violated']}" + f" ({row['undecided']}?)" * (row["undecided"] > 0)
                    for row in rows
                )
                or "–"
            )
        if set(cells) != {"–"}:
            lines.append(
                f"| `{info.name}`{'' if info.required else ' ¹'} | " + " | ".join(cells) + " |"
            )
    return "\n".join(lines)


def swept(kept: dict[str, Any]) -> str:
    """The command of the sweep, and how many of its questions were explored to the end."""
    asked = kept["asked"]
    axes = [f"--radio {radio}" for radio in asked["radios"]]
    budget = [
        f"--max-states {asked['max_states']}",
        f"--seeds {asked['seeds']}",
        f"--examples {asked['examples']}",
    ]
    command = " ".join(
        [
            "$ roamcheck sweep bundled --protocol all --readings all --world ideal",
            *axes,
            "\\\n   ",
            *budget,
            "--out bundled.d",
        ]
    )
    apply, searched, ended = kept["apply"], kept["searched"], kept["apply"] - kept["searched"]
    told = (
        f"{kept['questions']:,} questions, {apply:,} of them about scenarios whose moves the"
        f" protocol knows: {ended:,} were explored to the end, {searched:,} as far as"
        f" {asked['max_states']:,} states and then searched, {asked['examples']} runs for each of"
        f" {asked['seeds']} seeds."
    )
    return f"```\n{command}\n```\n\n{told}"


def generate(what: str) -> str:
    """The text of one generated part."""
    kind, _, argument = what.partition(" ")
    if kind == "worlds":
        return worlds()
    if kind == "engines":
        return engines()
    if kind == "evaluation":
        return evaluation()
    if kind == "runs":
        return runs()
    if kind == "speed":
        return {"headlines": speed_headlines, "table": speed_table}[argument]()
    if kind == "deliveries":
        return deliveries()
    if kind == "help":
        return helps()
    if kind == "readings":
        return readings()
    if kind == "sweep":
        return sweep(argument)
    if kind == "fault":
        return fault(argument)
    if kind == "file":
        text = (ROOT / argument).read_text(encoding="utf-8").rstrip().replace("\n\n\n", "\n\n")
        return f"```python\n{text}\n```"
    if kind in PARTS | roaming.PARTS:
        return (PARTS | roaming.PARTS)[kind](argument)
    return transcript(what) if kind == "$" else verdicts(argument)


def regenerated(text: str, prefixes: tuple[str, ...] = ("",)) -> str:
    """Return the document after regenerating the parts that start with one of the prefixes."""

    def replacement(part: re.Match[str]) -> str:
        if not part[1].startswith(prefixes):
            return part[0]
        return f"<!-- generated: {part[1]} -->\n{generate(part[1])}\n<!-- end -->"

    return PART.sub(replacement, text)


def main() -> int:
    parser = argparse.ArgumentParser(description="Regenerate the generated parts of the docs.")
    parser.add_argument("--check", action="store_true", help="write nothing; exit 1 if stale")
    parser.add_argument("--only", nargs="+", default=[""], metavar="PREFIX", help="select parts")
    args = parser.parse_args()
    differ = False
    for document in DOCUMENTS:
        before = document.read_text(encoding="utf-8")
        after = regenerated(before, tuple(args.only))
        differ = differ or before != after
        if before != after and not args.check:
            document.write_text(after, encoding="utf-8")
    return int(differ and args.check)


if __name__ == "__main__":
    sys.exit(main())
