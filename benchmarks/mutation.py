"""Run the tests on a seeded sample of mutants of the code that decides answers.

    python benchmarks/mutation.py [FILE ...] [--sample 30] [--seed 0] [--tests PATH ...]

A mutant has one change in a function: one of mutmut's, or a dropped call. Each survivor is printed
with its change. Try it on other tests with `--tests` and `--only`. If it survives those too and can
change an answer, give it a test of an exact value. The exit code is 1 if a mutant survives.

mutmut's own runner rewrites every function of a file, which takes a minute. Here pytest collects
the tests once, and a first pass notes which rows reach each drawn mutant. A fork then swaps the
mutant's code into the imported functions and runs those rows until one fails. No source is edited,
so a test that starts a new interpreter cannot kill a mutant.
"""

from __future__ import annotations

import argparse
import ast
import gc
import importlib.util
import mmap
import multiprocessing
import os
import resource
import signal
import subprocess
import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from difflib import unified_diff
from functools import partial
from inspect import CO_NEWLOCALS
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from types import CodeType, FunctionType, ModuleType
from typing import Any, NamedTuple, cast

import pytest
from _pytest.runner import runtestprotocol

ROOT = Path(__file__).parent.parent
MUTMUT = "mutmut==3.10.0"
TOOLS = ROOT / "build" / "mutmut"  # so that mutmut's dependencies stay out of the environment
SKIPPED_OPERATORS = ("string", "argument")  # these mostly change a wording, or crash at once
FUNCTION_SECONDS = 0.4  # after which the first pass skips the other rows of a test function
FILE_SECONDS = 6  # likewise for a test file
MUTANT_SECONDS = 3  # of rows that a mutant must pass to survive
WALL_SECONDS = 120  # after which a mutant that waits for ever counts as killed

# The files to mutate, and the cheap tests about them. Both may use braces, as in a shell.
TARGETS = {
    "checker/sweeps/{report/summaries/delivery,report/summaries/verdict,runners/tasks}.py"
    " checker/sweeps/plans/{configurations,gating}.py"
    " checker/sweeps/plans/hunts/{results,verdict,delivery}.py": """
        checker/sweeps/plans/test_{delivery,gating,hunt_sweeps,workloads}.py
        checker/sweeps/report/{test_hunt_report,wording/test_sweep_endings,engines/test_sums}.py
        checker/sweeps/{plans/test_hunt_tallies,runners/test_tasks}.py
        checker/sweeps/report/summaries/test_{gathered_verdicts,shares,swept_hunts,verdict}.py
        checker/sweeps/runners/test_many_seeds.py
    """,
    "checker/papers/families/{monitor,network,confirmation,shrinking}.py"
    " checker/papers/hunts/{bursts,delivery}.py": """
        checker/papers/hunts/test_{hunt_findings,hunt_search,hunts_against_fire}.py
        checker/papers/hunts/test_{long_and_wide_runs,long_failures,paired_costs,payloads}.py
        checker/papers/hunts/test_{judged_properties,regressions,variant_bursts}.py
        checker/papers/hunts/test_{burst_scripts,lossy_runs}.py
        checker/papers/families/test_{confirmation,monitor_rules,running_brokers,shrunk_runs}.py
        checker/sweeps/plans/test_delivery.py
    """,
    "checker/verdicts/{gate,verdict,vacuity}.py checker/core/results/assembly.py": """
        checker/{verdicts,core/results/test_assembly.py} agreement/test_gate.py
        app/test_{plain_results,doubt_summaries}.py
    """,
    "checker/engines/liveness/{fairness,properties}.py": """
        checker/engines/liveness/test_{cycles_of_moves,lateness,networks,optimizations}.py
        checker/engines/liveness/test_{fairness_classes,random_models,restless_cycles}.py
    """,
    "checker/engines/memoized/partial_order/stubborn.py": """
        checker/engines/memoized/partial_order
    """,
    "checker/hunts/networks/monitors/{loops,properties}.py": """
        checker/hunts/networks/{monitors,test_network_hunts.py,test_timed_hunts.py}
    """,
    "model/papers/{build,budget,properties}.py": """
        model/papers/test_{bounds,disconnect_detection,environment,free_subscriptions}.py
        model/papers/test_{declarations,heartbeats,overlay_moves,worlds}.py
        spec/repaired/test_{lost_frames,mftr_layers}.py
    """,
}


class Mutant(NamedTuple):
    file: str
    number: int  # among all mutants of the file
    line: int
    source: str

    @property
    def name(self) -> str:
        return f"{self.file}#{self.number}"

    def change(self) -> str:
        lines = unified_diff(source_of(self.file).splitlines(), self.source.splitlines(), n=0)
        return "\n".join(f"  {line[0]} {line[1:].strip()}" for line in [*lines][3:])


class Row(NamedTuple):
    position: int  # among the collected tests
    seconds: float
    reached: set[int]  # the positions of mutants in the sample


def expand(patterns: str) -> list[str]:
    """Return the paths that a shell would make of words with at most one pair of braces each."""
    paths = []
    for word in patterns.split():
        head, _, rest = word.partition("{")
        choices, _, tail = rest.partition("}")
        paths += [head + choice + tail for choice in choices.split(",")]
    return paths


def module_of(file: str) -> ModuleType:
    name = file.removeprefix("extensions/").removesuffix(".py").replace("/", ".")
    return importlib.import_module(f"roamcheck.{name}")


def source_of(file: str) -> str:
    return Path(str(module_of(file).__file__)).read_text(encoding="utf-8")


def require_mutmut() -> None:
    sys.path.append(str(TOOLS))
    if importlib.util.find_spec("mutmut") is None:
        install = ["pip", "install", "--quiet", "--target", str(TOOLS), MUTMUT]
        subprocess.run([sys.executable, "-m", *install], check=True)
        importlib.invalidate_caches()


def draw(file: str, count: int, seed: int, only: Sequence[str]) -> list[Mutant]:
    """Return a sample of the file's mutants, or its mutants among the names `only`."""
    cst = importlib.import_module("libcst")
    operators = importlib.import_module("mutmut.mutation.mutators").mutation_operators
    wrapper = cst.MetadataWrapper(cst.parse_module(source_of(file)))
    positions = wrapper.resolve(cst.metadata.PositionProvider)

    def changes(node: Any, is_in_function: bool) -> Iterator[tuple[Any, Any]]:
        if isinstance(node, cst.FunctionDef):
            yield from changes(node.body, True)
            return
        if isinstance(node, cst.Annotation):
            return
        if is_in_function:
            for node_type, kind, operator in operators:
                if isinstance(node, node_type) and not kind.startswith(SKIPPED_OPERATORS):
                    yield from ((node, changed) for changed in operator(node))
            if isinstance(node, cst.Expr) and isinstance(node.value, cst.Call):
                yield node, cst.Pass()
        for child in node.children:
            yield from changes(child, is_in_function)

    numbered = [*enumerate(changes(wrapper.module, False))]
    Random(f"{seed} {file}").shuffle(numbered)  # so that a larger sample extends a smaller one
    if only:
        chosen = [each for each in numbered if f"{file}#{each[0]}" in only]
    else:
        chosen = numbered[:count]
    return [
        Mutant(file, number, positions[old].start.line, wrapper.module.deep_replace(old, new).code)
        for number, (old, new) in chosen
    ]


def function_codes(code: CodeType) -> Iterator[CodeType]:
    """Yield the code of a module's functions and methods, in the order of their definitions."""
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            if constant.co_flags & CO_NEWLOCALS:
                yield constant
            else:  # the body of a class
                yield from function_codes(constant)


def swap_code(file: str, source: str | ast.Module, functions: Sequence[FunctionType]) -> None:
    """Make the file's imported functions run the code of `source`."""
    path = str(module_of(file).__file__)
    old, new = (
        function_codes(compile(each, path, "exec", dont_inherit=True))
        for each in (source_of(file), source)
    )
    replacements = dict(zip(old, new, strict=True))
    for function in functions:
        if function.__code__.co_filename == path:
            function.__code__ = replacements.get(function.__code__, function.__code__)


def with_probes(file: str, mutants: Sequence[Mutant]) -> ast.Module:
    """Return the file's tree, with `_reached[i] = 1` before the statement of the i-th mutant."""
    tree = ast.parse(source_of(file))
    for position, mutant in enumerate(mutants):
        if mutant.file != file:
            continue
        enclosing = [
            (block, statement)
            for node in ast.walk(tree)
            for _, block in ast.iter_fields(node)
            if isinstance(block, list)
            for statement in block
            if isinstance(statement, ast.stmt)
            and statement.lineno <= mutant.line <= (statement.end_lineno or 0)
        ]
        block, innermost = enclosing[-1]
        probe = ast.parse(f"_reached[{position}] = 1").body[0]
        block.insert(block.index(innermost), ast.increment_lineno(probe, innermost.lineno - 1))
    return tree


def in_fork[T](function: Callable[[], T], seconds: float | None = None) -> T | None:
    """Return the function's result, or None if its process dies or takes longer than `seconds`."""
    reader, writer = multiprocessing.Pipe(duplex=False)
    pid = os.fork()
    if not pid:
        try:
            if seconds is not None:  # the other forks stay within reach of Ctrl-C
                os.setsid()
            writer.send(function())
        except Exception:
            sys.excepthook(*sys.exc_info())
        finally:
            os._exit(0)
    writer.close()
    try:
        return reader.recv() if reader.poll(seconds) else None
    except EOFError:
        return None
    finally:
        with suppress(ProcessLookupError):
            os.killpg(pid, signal.SIGKILL)  # with the workers that a mutant may have left behind
        os.waitpid(pid, 0)


def cpu_seconds() -> float:
    usages = map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    return sum(usage.ru_utime + usage.ru_stime for usage in usages)


def passes(item: pytest.Item) -> bool:
    """Run a row. Its module's fixtures stay set up until a row of another module runs."""
    item.session._setupstate.teardown_exact(item)
    reports = runtestprotocol(item, log=False, nextitem=cast(pytest.Item, item.parent))
    return not any(report.failed for report in reports)


class Trial:
    """A plugin that replaces pytest's loop over the tests with a loop over mutants."""

    def __init__(self, mutants: Sequence[Mutant]) -> None:
        self.mutants = mutants
        self.items: list[pytest.Item] = []
        self.functions: list[FunctionType] = []
        self.kills: Counter[tuple[str, int]] = Counter()  # by mutated file and position of the row
        self.outcomes: list[str] = []

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if session.testsfailed:  # a test file could not be imported
            return True
        self.items = session.items
        gc.unfreeze()  # `get_objects` omits frozen objects
        self.functions = [each for each in gc.get_objects() if type(each) is FunctionType]
        gc.freeze()
        survey = in_fork(self.survey)
        if survey is None:
            return True
        rows, modules = survey
        for name in modules:  # or else each fork would import them again
            with suppress(ImportError):
                importlib.import_module(name)
        for position, mutant in enumerate(self.mutants):
            outcome = self.judge(mutant, [row for row in rows if position in row.reached])
            self.outcomes.append(outcome)
            if outcome != "killed":
                print(f"{outcome}: {mutant.name}, line {mutant.line}", flush=True)
                print(mutant.change(), flush=True)
        return True

    def survey(self) -> tuple[list[Row], list[str]]:
        """Run the tests without a mutant. Return the rows that pass, and the modules they need."""
        reached = mmap.mmap(-1, len(self.mutants))  # shared with the workers that a test forks
        for file in {mutant.file for mutant in self.mutants}:
            vars(module_of(file))["_reached"] = reached
            swap_code(file, with_probes(file, self.mutants), self.functions)
        rows = []
        spent: dict[str, float] = defaultdict(float)
        for position, item in enumerate(self.items):
            function = item.nodeid.partition("[")[0]
            if spent[function] > FUNCTION_SECONDS or spent[str(item.path)] > FILE_SECONDS:
                continue
            reached[:] = bytes(len(reached))
            start = cpu_seconds()
            has_passed = passes(item)
            seconds = cpu_seconds() - start
            spent[function] += seconds
            spent[str(item.path)] += seconds
            if has_passed:
                rows.append(Row(position, seconds, {i for i, n in enumerate(reached[:]) if n}))
            else:
                print(f"fails without a mutant: {item.nodeid}", flush=True)
        packages = ("roamcheck.", "pyarrow.", "pandas", "matplotlib.")
        return rows, [name for name in sys.modules if name.startswith(packages)]

    def judge(self, mutant: Mutant, rows: list[Row]) -> str:
        if not rows:
            return "unreached"
        rows.sort(key=lambda row: (-self.kills[mutant.file, row.position], row.seconds))
        killers = in_fork(partial(self.find_killer, mutant, rows), WALL_SECONDS)
        self.kills.update((mutant.file, position) for position in killers or ())
        return "survived" if killers == [] else "killed"

    def find_killer(self, mutant: Mutant, rows: Sequence[Row]) -> list[int]:
        """Return the position of the first row that fails on the mutant, in a list."""
        swap_code(mutant.file, mutant.source, self.functions)
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        _, hard_limit = resource.getrlimit(resource.RLIMIT_CPU)
        for row in rows:
            if cpu_seconds() > MUTANT_SECONDS:
                break
            # The limit ends a mutant that loops for ever.
            limit = int(cpu_seconds() + 3 * row.seconds + 4)
            resource.setrlimit(resource.RLIMIT_CPU, (limit, hard_limit))
            if not passes(self.items[row.position]):
                return [row.position]
        return []


def try_mutants(mutants: Sequence[Mutant], tests: Sequence[str]) -> list[str]:
    """Return each mutant's outcome: killed, survived or unreached."""
    trial = Trial(mutants)
    with TemporaryDirectory() as folder:
        options = ["-qq", "--tb=no", "--disable-warnings", f"--basetemp={folder}/tests"]
        options.append("--override-ini=filterwarnings=ignore")  # rows apply no filters here
        selection = ["-m", "not slow and not needs", "-k", "not spark"]
        pytest.main([*options, *selection, *tests], [trial])
    return trial.outcomes


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("files", nargs="*", help="files or folders; default: the whole table")
    parser.add_argument("--sample", type=int, default=30, help="mutants of each file")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--tests", nargs="+", help="run these tests instead of the table's")
    parser.add_argument("--only", nargs="+", default=[], help="mutants by name, as printed")
    options = parser.parse_args()
    os.chdir(ROOT)
    sys.dont_write_bytecode = False
    require_mutmut()

    prefixes = tuple(options.files or [name.partition("#")[0] for name in options.only] or [""])
    groups = [
        (
            [file for file in expand(files) if file.startswith(prefixes)],
            options.tests or [f"tests/{path}" for path in expand(tests)],
        )
        for files, tests in TARGETS.items()
    ]
    listed = [file for files, _ in groups for file in files]
    unlisted = [each for each in prefixes if not any(file.startswith(each) for file in listed)]
    if options.tests:
        groups = [(listed + unlisted, options.tests)]
    elif unlisted:
        parser.error(f"{unlisted[0]} is not in the table, so name its tests with --tests")

    total: Counter[str] = Counter()
    for files, tests in groups:
        sample = (draw(file, options.sample, options.seed, options.only) for file in files)
        mutants = [mutant for drawn in sample for mutant in drawn]
        if not mutants:
            continue
        outcomes = in_fork(partial(try_mutants, mutants, tests))
        if not outcomes:
            parser.error(f"the tests did not run: {' '.join(tests)}")
        for file in files:
            pairs = zip(mutants, outcomes, strict=True)
            print_counts(file, Counter(outcome for mutant, outcome in pairs if mutant.file == file))
        total.update(outcomes)
    if not total:
        parser.error("these files have no mutants")
    print_counts(f"total, in {cpu_seconds():.0f} CPU seconds", total)
    return int(total["killed"] < total.total())


def print_counts(label: str, outcomes: Counter[str]) -> None:
    print(f"{label}: {outcomes['killed']} of {outcomes.total()} killed", flush=True)


if __name__ == "__main__":
    sys.exit(main())
