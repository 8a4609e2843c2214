"""Run TLC on the specification in spec/formal/, and read its verdicts and state graphs."""

import json
import re
import shutil
import subprocess
from collections import Counter
from enum import IntEnum
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from formal.case import HERE, MODULES, PROPERTIES, ROOT
from formal.jar import jar_path
from formal.views import View, is_recorded, tlc_view
from roamcheck.checker.cluster.gateway import find_java

SPECIFICATION = ROOT / "spec" / "formal"
LEFTOVERS = ("states", "*_TTrace_*")  # what a reader's own runs of TLC leave in that folder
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


class Verdict(IntEnum):
    """TLC's exit codes. Unlike its wording, they are the same in each version."""

    PASSED = 0
    FALSE_ASSUMPTION = 10
    SAFETY_VIOLATED = 12
    LIVENESS_VIOLATED = 13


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
    """Return TLC's verdict and output. Raises TlcError.

    TLC runs in a copy of spec/formal/, to which `files` adds texts by name.
    """
    with TemporaryDirectory() as folder:
        ignore = shutil.ignore_patterns(*LEFTOVERS)
        shutil.copytree(SPECIFICATION, folder, ignore=ignore, dirs_exist_ok=True)
        shutil.copy(HERE / "Survey.tla", folder)
        for name, text in (files or {}).items():
            Path(folder, name).write_text(text, encoding="utf-8")
        # The runs are too short for the optimizing compiler to pay off.
        options = ["-Xmx2g", "-Xss16m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
        options.append(f"-Djava.io.tmpdir={folder}")  # TLC unpacks its standard modules there
        command = [java(), *options, "-cp", jar_path(), "tlc2.TLC", *arguments]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    output = done.stdout + done.stderr
    if done.returncode not in list(Verdict):
        messages = "\n".join(line for line in output.splitlines() if not line.startswith('"<<'))
        raise TlcError(f"TLC exited with {done.returncode}:\n{messages[:6000]}")
    return Verdict(done.returncode), output


def run_cases(cases, config, definitions=""):
    """Return TLC's verdict and output for cases of one module. `name` numbers the cases from 1."""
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


def check(cases, properties, replaced=None):
    """Let TLC check the properties in its ordinary way, and return its verdict.

    `replaced` is a definition such as "Outdated(c, m) == FALSE". It overrides the specification's
    operator of that name.
    """
    config = ["SPECIFICATION Spec"]
    if replaced:
        operator = replaced.partition("(")[0]
        config.append(f"CONSTANT {operator} <- Other{operator}")
    for name in properties:
        config.append(
            f"{'PROPERTY' if name.startswith('eventual') else 'INVARIANT'} {formula(name)}"
        )
    verdict, _ = run_cases(cases, "\n".join(config), f"Other{replaced}" if replaced else "")
    return verdict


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
    definition = f"Surveyed == Survey([{fields}])"
    verdict, output = run_cases(cases, "INIT Init NEXT Surveyed", definition)
    if verdict is not Verdict.PASSED:
        raise TlcError(output[-3000:])

    shared = {}  # equal facts are stored once, since most are in many states
    first_brokers = {case: frozenset(case.system().config.layout().first_brokers) for case in cases}

    @cache
    def view_of(text, brokers):
        facts = (fact for fact in tlc_view(parse(f'"{text}"')) if is_recorded(fact, brokers))
        return View(shared.setdefault(fact, fact) for fact in facts)

    states = []
    for line in output.splitlines():
        if state := re.fullmatch(r'"<<\\"state\\", (\d+), (.*), (\[[^[]*\])>>"', line):
            case = cases[int(state[1]) - 1]
            view, holds = view_of(state[2], first_brokers[case]), parse(f'"{state[3]}"')
            facts = [("violates", p) for p in PROPERTIES[case.protocol] if not holds[formula(p)]]
            successors = []
            states.append(
                (case, view, View([("quiescent", holds["Quiescent"]), *facts]), successors)
            )
        elif successor := re.fullmatch(r'"<<\\"successor\\", (.*)>>"', line):
            successors.append(view_of(successor[1], first_brokers[case]))
    if f" {len(states)} distinct states found, 0 states left" not in output:
        raise TlcError(f"TLC has other states than the {len(states)} printed:\n{output[-600:]}")
    return merged(states)


def merged(states):
    """Return the graph of each case, from its (case, view, facts, successors) rows.

    States that differ only in what roamcheck does not record have one view. They must have the same
    facts and successors, which shows that the omission changes no verdict. Raises TlcError if not.
    """
    found = {}
    for case, view, facts, successors in states:
        graph = found.setdefault(case, Graph({}, {}))
        first_facts = graph.facts.setdefault(view, facts)
        first_successors = graph.successors.setdefault(view, successors)
        if first_facts != facts or Counter(first_successors) != Counter(successors):
            raise TlcError(f"{case}: states that behave differently have the view {set(view)}")
    return found
