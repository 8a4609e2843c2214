"""Imports run one way, the inner rooms touch nothing outside themselves, and no file says where it
was written.

`spec ← model ← checker`: what a rule forbids is found by reading the syntax trees, so that a
forbidden import inside a function counts too.
"""

import ast
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path

import networkx as nx
import pytest

TOP = Path(__file__).parents[2]
# what each room may import, beside itself; there is no other arrow
ROOMS: dict[str, set[str]] = {
    "spec": set(),
    "model": {"spec"},
    "checker": {"model", "spec"},
    "simulator": {"model", "spec"},
    "server": {"model", "spec"},
    "app": {"checker", "simulator", "server", "model", "spec"},
}

# what a pure function has no business with
OUTSIDE = {"os", "pathlib", "io", "random", "time", "datetime", "subprocess", "socket"}
RIM = {"click", "rich", "z3", "hypothesis", "pyspark"}  # imported in the checker only
IMPORTED_IN = {  # and what these do by its help
    "z3": (
        "checker/pubsub/proofs/",
        "checker/pubsub/reach/",
        "checker/pubsub/enumeration/",
        "checker/pubsub/solver.py",
    ),
    "hypothesis": ("checker/sampling/hypothesis_guide.py",),
    "pyspark": ("checker/spark/", "checker/sweeps/", "checker/pubsub/sweep/", "checker/engines/distributed/"),
}
LOADER = "checker/loader.py"
MAY_PRINT = {"app/report.py", "app/cli.py", "app/_parent/__main__.py"}
LONGEST = 1000  # lines
MACHINE_PATH = re.compile(r"(?<![\w.~}-])/(?:work|root|home|Users|tmp)/[\w.-]")


# ---- reading a source ----------------------------------------------------------------------------


def package_of(file: str) -> str:
    """The package that a relative import in this file starts from."""
    if file.startswith("app/_parent/"):
        return "roamcheck"
    return ".".join(("roamcheck", *Path(file).parent.parts))


def module_of(file: str) -> str:
    """The name under which this file is imported."""
    return f"{package_of(file)}.{Path(file).stem}"


def imports(tree: ast.AST, package: str) -> Iterator[str]:
    """Every module that is imported anywhere, by its absolute name; of `from a
    import b` both `a` and `a.b`, as `b` may be a module.
    """
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            origin = package.split(".")[: -(node.level - 1) or None] if node.level else []
            base = ".".join([*origin, *([node.module] if node.module else [])])
            yield base
            yield from (f"{base}.{alias.name}" for alias in node.names)


def calls(tree: ast.AST, *names: str) -> Iterator[int]:
    """The lines on which a function of one of these names is called, be it bare or an attribute."""
    for node in ast.walk(tree):
        match node:
            case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name)) if name in names:
                yield node.lineno


def standard_streams(tree: ast.AST) -> Iterator[int]:
    """The lines that take hold of sys.stdin, sys.stdout or sys.stderr."""
    streams = {"stdin", "stdout", "stderr", "__stdin__", "__stdout__", "__stderr__"}
    for node in ast.walk(tree):
        match node:
            case ast.Attribute(value=ast.Name(id="sys"), attr=name) if name in streams:
                yield node.lineno
            case ast.ImportFrom(module="sys", names=aliases) if streams & {
                alias.name for alias in aliases
            }:
                yield node.lineno


def within(module: str, *roots: str) -> bool:
    return any(module == root or module.startswith(root + ".") for root in roots)


# ---- the rules: what a file breaks, given its path from the top and its tree ---------------------


def arrow_breaches(file: str, tree: ast.AST) -> Iterator[str]:
    if file == "checker/cli.py":  # a deprecated import path; nothing imports it
        return
    room = Path(file).parts[0]
    later = ROOMS.keys() - ROOMS[room] - {room}
    for module in imports(tree, package_of(file)):
        if within(module, *later, *(f"roamcheck.{room}" for room in later)):
            yield f"{file} imports {module}"


def purity_breaches(file: str, tree: ast.AST) -> Iterator[str]:
    if Path(file).parts[0] not in ("spec", "model"):
        return
    for module in imports(tree, package_of(file)):
        if within(module, *OUTSIDE, *RIM):
            yield f"{file} imports {module}"
    yield from (f"{file}:{line} opens a file or prints" for line in calls(tree, "open", "print"))
    yield from (f"{file}:{line} takes hold of a standard stream" for line in standard_streams(tree))


def print_breaches(file: str, tree: ast.AST) -> Iterator[str]:
    if file not in MAY_PRINT:
        yield from (
            f"{file}:{line} prints"
            for line in [*calls(tree, "print", "echo", "secho"), *standard_streams(tree)]
        )


def loop_breaches(file: str, tree: ast.AST) -> Iterator[str]:
    """Compiled code depends on the sources in its folder alone, as that
    folder's hash tells whether it is stale.
    """
    compiled = file.startswith("checker/engines/compiled/kernels/")
    for module in imports(tree, package_of(file)):
        if not compiled and within(module, "numba", "llvmlite"):
            yield f"{file} imports {module}"
        if (
            compiled
            and within(module, "roamcheck")
            and not within(module, "roamcheck.checker.engines.compiled.kernels")
            and file != "checker/engines/compiled/kernels/jit.py"
        ):
            yield f"{file} imports {module}"


def pubsub_import_violations(file: str, tree: ast.AST) -> Iterator[str]:
    """Inside checker/, only the loader may import checker/pubsub/."""
    if file.startswith("checker/") and not file.startswith("checker/pubsub/") and file != LOADER:
        for module in imports(tree, package_of(file)):
            if within(module, "roamcheck.checker.pubsub"):
                yield f"{file} imports {module}"


def input_kind_violations(file: str, tree: ast.AST) -> Iterator[str]:
    """Only the loader may tell the kinds of input apart with `is_python`."""
    if file != LOADER and re.search(r"\bis_python\b", ast.unparse(tree)):
        yield f"{file} mentions is_python"


RULES: tuple[Callable[[str, ast.AST], Iterator[str]], ...] = (
    arrow_breaches,
    purity_breaches,
    print_breaches,
    loop_breaches,
    pubsub_import_violations,
    input_kind_violations,
)


# ---- held against the repository -----------------------------------------------------------------


@cache
def sources() -> dict[str, ast.AST]:
    files = sorted(path for room in ROOMS for path in (TOP / room).rglob("*.py"))
    assert files
    return {
        path.relative_to(TOP).as_posix(): ast.parse(path.read_text(encoding="utf-8"), str(path))
        for path in files
    }


@pytest.mark.parametrize("rule", RULES)
def test_the_sources_keep(rule: Callable[[str, ast.AST], Iterator[str]]) -> None:
    assert [breach for file, tree in sources().items() for breach in rule(file, tree)] == []


def test_there_are_no_circles() -> None:
    """Not even of what is imported for its types alone."""
    graph = nx.DiGraph()
    for file, tree in sources().items():
        here = package_of(file) if file.endswith("__init__.py") else module_of(file)
        graph.add_edges_from((here, module) for module in imports(tree, package_of(file)))
    modules = {module_of(file) for file in sources()}
    circles = nx.strongly_connected_components(graph.subgraph(modules))
    assert [sorted(circle) for circle in circles if len(circle) > 1] == []


@pytest.mark.parametrize("library", IMPORTED_IN)
def test_imported_where_it_belongs(library: str) -> None:
    places = [
        file
        for file, tree in sources().items()
        if any(within(module, library) for module in imports(tree, package_of(file)))
    ]
    assert places
    assert [place for place in places if not place.startswith(IMPORTED_IN[library])] == []


def test_what_takes_long_to_load_is_loaded_where_it_is_used() -> None:
    """To list, show and replay takes none of it."""
    told = (
        "import sys, roamcheck.app.cli, roamcheck.app.report; print({'numba', 'numpy',"
        " 'networkx', 'z3', 'pyspark'} & {*sys.modules})"
    )
    assert (
        subprocess.run(
            [sys.executable, "-c", told], check=True, capture_output=True, text=True
        ).stdout
        == "set()\n"
    )


def test_no_file_is_too_long() -> None:
    files = [
        path for folder in (*ROOMS, "tests", "benchmarks") for path in (TOP / folder).rglob("*.py")
    ]
    lengths = {
        path.relative_to(TOP).as_posix(): len(path.read_text(encoding="utf-8").splitlines())
        for path in files
    }
    assert {file for file, length in lengths.items() if length > LONGEST} == set()


def test_no_file_says_where_it_was_written() -> None:
    if not (TOP / ".git").exists():
        pytest.skip("not a git checkout: which files are tracked is unknown")
    listing = subprocess.run(
        ["git", "ls-files", "-z"], cwd=TOP, check=True, capture_output=True, text=True
    ).stdout
    tracked = [TOP / name for name in listing.split("\0") if name]
    texts = ((path, path.read_bytes()) for path in tracked if path.is_file())
    assert [
        f"{path.relative_to(TOP)}:{number}: {line.strip()}"
        for path, content in texts
        if b"\0" not in content
        for number, line in enumerate(
            content.decode("utf-8", errors="replace").splitlines(), start=1
        )
        if MACHINE_PATH.search(line)
    ] == []


# ---- each rule is seen to refuse and to allow ----------------------------------------------------


@pytest.mark.parametrize(
    ("rule", "file", "source"),
    [
        (arrow_breaches, "spec/state.py", "import roamcheck.model.steps"),
        (arrow_breaches, "spec/state.py", "from roamcheck import model"),
        (arrow_breaches, "spec/state.py", "from ..checker import verdict"),
        (
            arrow_breaches,
            "spec/algorithms/alg2_replay.py",
            "def f():\n    from ...model import steps",
        ),
        (arrow_breaches, "spec/algorithms/__init__.py", "from ... import checker"),
        (arrow_breaches, "model/steps.py", "from .. import checker"),
        (arrow_breaches, "model/steps.py", "import checker"),
        (purity_breaches, "spec/state.py", "import os.path"),
        (purity_breaches, "model/radio.py", "from random import Random"),
        (purity_breaches, "model/radio.py", "def f():\n    import z3"),
        (purity_breaches, "model/scenario.py", "text = path.open()"),
        (purity_breaches, "model/scenario.py", "text = open(name)"),
        (purity_breaches, "model/scenario.py", "import sys\nsys.stdout.write('')"),
        (print_breaches, "spec/state.py", "print()"),
        (print_breaches, "checker/engines/reference.py", "from sys import stderr"),
        (print_breaches, "checker/traces/replay.py", "click.echo('')"),
        (loop_breaches, "checker/engines/compiled/search.py", "from numba import njit"),
        (
            loop_breaches,
            "checker/engines/compiled/kernels/rows.py",
            "from roamcheck.checker.engines.compiled.store import Chunk",
        ),
        (pubsub_import_violations, "checker/check.py", "from . import pubsub"),
        (pubsub_import_violations, "checker/traces/export.py", "from ..pubsub.labels import x"),
        (input_kind_violations, "app/api.py", "loader.is_python(target)"),
        (input_kind_violations, "checker/check.py", "from .loader import is_python as test"),
    ],
)
def test_refused(rule: Callable[[str, ast.AST], Iterator[str]], file: str, source: str) -> None:
    assert list(rule(file, ast.parse(source))) != []


@pytest.mark.parametrize(
    ("rule", "file", "source"),
    [
        (
            arrow_breaches,
            "spec/algorithms/alg2_replay.py",
            "from ..state import Broker\nfrom roamcheck.spec import messages",
        ),
        (
            arrow_breaches,
            "model/steps.py",
            "from roamcheck.spec import state\nfrom . import interface",
        ),
        (arrow_breaches, "checker/engines/reference.py", "from ...model import interface"),
        (arrow_breaches, "app/_parent/__main__.py", "from .checker.cli import main"),
        (
            purity_breaches,
            "spec/state.py",
            "from dataclasses import dataclass\nimport sys\nname = sys.intern('b1')",
        ),
        (purity_breaches, "spec/state.py", "from . import time"),
        (purity_breaches, "checker/traces/trace.py", "from pathlib import Path\ntext = open(name)"),
        (print_breaches, "app/report.py", "print()"),
        (loop_breaches, "checker/engines/compiled/kernels/rows.py", "from .kernels import look"),
        (pubsub_import_violations, LOADER, "from .pubsub import system"),
        (pubsub_import_violations, "checker/pubsub/system.py", "from . import labels"),
        (
            pubsub_import_violations,
            "checker/pubsub/costs.py",
            "from roamcheck.model.pubsub import build",
        ),
        (input_kind_violations, LOADER, "is_python(target)"),
    ],
)
def test_allowed(rule: Callable[[str, ast.AST], Iterator[str]], file: str, source: str) -> None:
    assert list(rule(file, ast.parse(source))) == []


@pytest.mark.parametrize("folder", ["work", "root", "home", "Users", "tmp"])
def test_a_machine_path_is_seen(folder: str) -> None:
    assert MACHINE_PATH.search(f"see /{folder}/here.txt")
    assert MACHINE_PATH.search(f'"/{folder}/here.txt"')
    assert not MACHINE_PATH.search(f"https://example.org/{folder}/here")
