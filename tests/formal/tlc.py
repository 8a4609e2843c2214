"""Run TLC on the specification in spec/formal/, and read its verdicts and state graphs."""

import json
import re
import shutil
import subprocess
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from formal.case import HERE, MODULES, PROPERTIES, ROOT
from formal.jar import jar_path
from formal.views import View, tlc_view
from roamcheck.checker.cluster.gateway import find_java

SPECIFICATION = ROOT / "spec" / "formal"
PASSED = "No error has been found"
# These replacements, in this order, turn a TLA+ value that TLC prints into JSON. A record becomes
# an object, a set or sequence becomes a list, and another function becomes a list of pairs.
TO_JSON = [
    *(('\\"', '"'), ("TRUE", "true"), ("FALSE", "false")),
    *(("{", "<<"), ("}", ">>"), ("[", "{"), ("]", "}"), ("<<", "["), (">>", "]")),
    *(("(", "[["), (":>", ","), ("@@", "],["), (")", "]]")),
]
FIELD = re.compile(r"(\w+) \|->")
java = cache(find_java)


class TlcError(Exception):
    """TLC could not evaluate the specification."""


class Graph(NamedTuple):
    """TLC's state graph of one case. The first key of each dict is the initial state."""

    successors: dict[View, list[View]]  # one for each transition
    facts: dict[View, View]  # whether the state is quiescent, and the properties that it violates

    @property
    def transitions(self):
        return sum(map(len, self.successors.values()))


def formula(name):
    """Return the specification's name of a property: NoDuplicate for no-duplicate."""
    return name.title().replace("-", "")


def run(arguments, files=None):
    """Return what TLC prints in a copy of spec/formal/, to which `files` adds texts by name."""
    with TemporaryDirectory() as folder:
        shutil.copytree(SPECIFICATION, folder, dirs_exist_ok=True)
        shutil.copy(HERE / "Survey.tla", folder)
        for name, text in (files or {}).items():
            Path(folder, name).write_text(text, encoding="utf-8")
        # The runs are too short for the optimizing compiler to pay off.
        options = ["-Xmx2g", "-Xss16m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
        options.append(f"-Djava.io.tmpdir={folder}")  # TLC unpacks its standard modules there
        command = [java(), *options, "-cp", jar_path(), "tlc2.TLC", *arguments]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


def run_cases(cases, config, definitions=""):
    """Return what TLC prints for cases of one module. `name` numbers the cases from 1."""
    (module,) = {MODULES[case.protocol] for case in cases}
    records = ",\n  ".join(case.record() for case in cases)
    model = [
        "---- MODULE Cases ----",
        f"EXTENDS {module}, Survey",
        f"Records == <<{records}>>",
        "Evaluated == Records",  # TLC evaluates a constant's substitute at every use
        definitions,
        "====\n",
    ]
    handlers = (SPECIFICATION / f"{module}.cfg").read_text(encoding="utf-8")
    files = {
        "Cases.tla": "\n".join(model),
        "Cases.cfg": f"{handlers}\n  Scenarios <- Evaluated\n{config}\n",
    }
    return run(["-deadlock", "-nowarning", "Cases"], files)


def violation(output):
    """Return the invariant that TLC found violated, "liveness", or None. Raises TlcError."""
    if PASSED in output:
        return None
    if "Temporal properties were violated" in output:
        return "liveness"
    invariant = re.search(r"Invariant (\w+) is violated", output)
    if not invariant:
        raise TlcError(output[-3000:])
    return invariant[1]


def check(cases, properties):
    """Let TLC check the properties in its ordinary way, and return the first `violation`."""
    config = ["SPECIFICATION Spec"]
    for name in properties:
        config.append(
            f"{'PROPERTY' if name.startswith('eventual') else 'INVARIANT'} {formula(name)}"
        )
    return violation(run_cases(cases, "\n".join(config)))


def parse(line):
    """Return the value in a line that Survey.tla has printed."""
    for old, new in TO_JSON:
        line = line.replace(old, new)
    return json.loads(FIELD.sub(r'"\1":', line[1:-1]))


def graphs(cases):
    """Return TLC's graph of each case. A JVM is slow to start, so all of a module share one."""
    found = {}
    for module in sorted({MODULES[case.protocol] for case in cases}):
        found |= survey([case for case in dict.fromkeys(cases) if MODULES[case.protocol] == module])
    return found


def survey(cases):
    """Return TLC's graph of each of these cases of one module. Raises TlcError."""
    names = sorted({name for case in cases for name in PROPERTIES[case.protocol]})
    fields = ", ".join(f"{each} |-> {each}" for each in map(formula, ["quiescent", *names]))
    output = run_cases(cases, "INIT Init NEXT Surveyed", f"Surveyed == Survey([{fields}])")
    if PASSED not in output:
        messages = (line for line in output.splitlines() if not line.startswith('"<<'))
        raise TlcError("\n".join(messages)[:6000])

    shared = {}  # equal facts are stored once, since most are in many states

    @cache
    def view_of(text):
        return View(shared.setdefault(fact, fact) for fact in tlc_view(parse(f'"{text}"')))

    found = {case: Graph({}, {}) for case in cases}
    successors = []
    for line in output.splitlines():
        if state := re.fullmatch(r'"<<\\"state\\", (\d+), (.*), (\[[^[]*\])>>"', line):
            case = cases[int(state[1]) - 1]
            view, holds = view_of(state[2]), parse(f'"{state[3]}"')
            facts = [("violates", p) for p in PROPERTIES[case.protocol] if not holds[formula(p)]]
            found[case].facts[view] = View([("quiescent", holds["Quiescent"]), *facts])
            successors = found[case].successors[view] = []
        elif successor := re.fullmatch(r'"<<\\"successor\\", (.*)>>"', line):
            successors.append(view_of(successor[1]))
    states = sum(len(graph.facts) for graph in found.values())
    if f" {states} distinct states found, 0 states left" not in output:
        raise TlcError(f"TLC has other states than the {states} views:\n{output[-600:]}")
    return found
