"""A scenario or a scope that runs none of a variant's edits does not pass."""

import ast
import linecache
import pickle
import shlex
import sys
from pathlib import Path

import pytest

import roamcheck
from roamcheck.checker.core.networks.observations import Observations
from roamcheck.checker.core.system import Uses
from roamcheck.checker.engines.compiled.storage.manifest import MANIFEST, read_checkpoint
from roamcheck.checker.papers.variants import variant as variants
from roamcheck.checker.papers.variants.starter import starter
from roamcheck.checker.papers.variants.variant import load_variant
from roamcheck.checker.sweeps.report.summaries.verdict import judge_sweep
from roamcheck.checker.sweeps.stores.local_store import LocalStore
from roamcheck.checker.verdicts.gate import Gate
from roamcheck.nodes.limits.reading import read_limits
from roamcheck.spec.protocols import ALGORITHMS
from support.commands import roamcheck as run
from support.sampling import search

UNUSED = ["unused-function"]
# By how much of Algorithm 6 they call. The second calls on_bmig, but not is_closer.
NONE, SOME, ALL = "publisher-roams", "merge-at-leaders", "broker-migration"
OPEN = """\
from dataclasses import dataclass
from roamcheck import variant
from roamcheck.spec.state import Broker, Subscriber

@dataclass(frozen=True)
class Linking(Broker):
    def linked(self, *arguments):
        return super().linked(*arguments)

@dataclass(frozen=True)
class Taking(Subscriber):
    def accepted(self, e):
        return super().accepted(e)

def named(i: Broker):
    return i.me not in i.neighbours

watching = variant("mft-pubsub", always=[named])
linking = variant(watching, broker=Linking)
taking = variant(linking, subscriber=Taking)
"""


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("mine.py").write_text(starter("alg6_bmig"))
    Path("opened.py").write_text(OPEN)


def usage(result):
    return [each.code for each in result.warnings], len(result.unreached)


@pytest.mark.parametrize("module", ALGORITHMS)
def test_suggested_check_passes_until_the_functions_raise(module):
    _, check, _ = run("init", "--variant", module, "new.py").stdout.splitlines()
    _, *words = shlex.split(check)
    assert run(*words).returncode == 0
    tree = ast.parse(Path("new.py").read_text())
    for node in tree.body:
        if isinstance(node, ast.FunctionDef):
            node.body = ast.parse("raise RuntimeError").body
    Path("new.py").write_text(ast.unparse(tree))
    assert run(*words).returncode == 1


@pytest.mark.parametrize(
    ("scenario", "expected"), [(NONE, (UNUSED, 0)), (SOME, ([], 1)), (ALL, ([], 0))]
)
def test_every_search_warns_of_none_and_notes_some(scenario, expected):
    for options in (
        {},
        {"engine": "reference"},
        {"checkpoint": "kept", "workers": 2},
        {"checkpoint": "kept", "resume": True},
    ):
        assert usage(roamcheck.check(scenario, protocol="mine.py", **options)) == expected
    assert usage(search(scenario, protocol="mine.py", examples=10)) == expected


def test_an_untested_variant_fails_unless_that_is_accepted():
    words = "check", NONE, "--protocol=mine.py"
    gates = [], ["--no-strict"], ["--accept=unused-function"]
    assert [run(*words, *gate).returncode for gate in gates] == [3, 0, 0]


def edit(name, module="alg6_bmig"):
    """Write a starter to edited.py, with a statement added to the function `name`."""
    tree = ast.parse(starter(module))
    (function,) = (each for each in tree.body if getattr(each, "name", None) == name)
    function.body.insert(0, ast.parse("assert True").body[0])
    Path("edited.py").write_text(ast.unparse(tree))


@pytest.mark.parametrize(
    ("name", "scenario", "labels"),
    [
        ("is_closer", SOME, ["unused-function:is_closer"]),
        ("is_closer", ALL, []),
        ("on_bmig", SOME, []),
    ],
)
def test_unchanged_copies_do_not_count(name, scenario, labels):
    edit(name)
    result = roamcheck.check(scenario, protocol="edited.py")
    assert [each.label for each in result.warnings] == labels


def test_a_worker_without_the_source_knows_which_functions_are_edited(monkeypatch):
    pytest.importorskip("pyspark")
    edit("is_closer")
    shipped = pickle.dumps(load_variant("edited.py"))
    Path("edited.py").unlink()
    linecache.clearcache()
    monkeypatch.setattr(variants, "_sent", {})
    assert usage(roamcheck.check(SOME, protocol=pickle.loads(shipped))) == (UNUSED, 0)


@pytest.mark.parametrize(
    "line",
    [
        "check --brokers=2 --concurrent-moves=1",
        "check --enumerate --brokers=2 --moves=1",
        "sweep --enumerate --brokers=2 --moves=1 --master=none --out=swept",
    ],
)
def test_many_networks_must_run_an_edited_function_too(line):
    edit("on_bmig", "mftr_alg4_links")
    done = run(*line.split(), "--kinds=link-down", "--protocol=edited.py")
    assert (done.returncode, "unused-function" in done.stdout) == (3, True), done


def test_unfinished_check_claims_nothing():
    assert usage(roamcheck.check(SOME, protocol="mine.py", max_states=1)) == ([], 0)


def test_calls_of_another_process_count():
    builder = roamcheck.check(ALL, protocol="mine.py", checkpoint="kept").system.builder()
    builder.prepare(Uses(reach=True))
    model, _ = builder.compiled
    assert [each.code for each in builder.review().warnings(model, None)] == UNUSED
    _, stored = read_checkpoint(Path("kept", MANIFEST))
    Observations(model, builder).merge(stored["observations"])
    assert not [*builder.review().warnings(model, None)]


@pytest.mark.skipif(sys.gettrace() is not None, reason="another tool is tracing")
@pytest.mark.parametrize(
    ("name", "scenario", "expected"),
    [
        ("watching", NONE, ([], 0)),
        ("linking", NONE, (UNUSED, 0)),
        ("linking", SOME, ([], 0)),
        ("taking", NONE, ([], 1)),
    ],
)
def test_methods_count_and_properties_do_not(name, scenario, expected):
    assert usage(roamcheck.check(scenario, protocol=f"opened.py:{name}")) == expected


def swept(*words):
    done = run("sweep", *words, "--master=none", "--out=swept", "--accept=unused-move")
    verdict = judge_sweep(LocalStore(Path("swept")), Gate.of(True, "unused-move"))
    assert done.returncode == verdict.exit_code, done.stdout + done.stderr
    return verdict


@pytest.mark.parametrize(("other", "notes"), [(NONE, 1), (ALL, 0)])
def test_sweep_notes_what_no_scenario_runs(other, notes):
    verdict = swept(SOME, other, "--protocol=mine.py", "--seeds=2", "--examples=1")
    assert verdict.exit_code == 0  # one scenario that runs the code is enough
    assert len(verdict.unreached) == notes


@pytest.mark.parametrize(("brokers", "code"), [("1", 3), ("1-2", 0)])
def test_one_scope_that_runs_the_code_is_enough(brokers, code):
    Path("links.py").write_text(starter("mftr_alg4_links"))
    words = "--protocol=links.py", f"--brokers={brokers}", "--concurrent-moves=1"
    words += ("--kinds=link-down,merge",)
    assert run("check", *words, "--accept=unused-move").returncode == code
    assert swept(*words).exit_code == code


def test_limits_are_read_once_until_a_constant_changes(monkeypatch):
    Path("window.py").write_text(
        "from dataclasses import dataclass\n"
        "from roamcheck import variant\n"
        "from roamcheck.spec.state import Broker\n"
        "WINDOW = 64\n"
        "@dataclass(frozen=True)\n"
        "class Windowed(Broker):\n"
        "    def linked(self, *arguments):\n"
        "        assert len(self.neighbours) < WINDOW\n"
        "        return super().linked(*arguments)\n"
        'protocol = variant("mft-pubsub", broker=Windowed)\n'
    )
    protocol = load_variant("window.py")
    reads = []
    monkeypatch.setattr(
        "roamcheck.checker.papers.variants.usage.read_limits",
        lambda roots: reads.append(roots) or read_limits(roots),
    )

    def far_limits(scenario):
        result = roamcheck.check(roamcheck.load(scenario, protocol=protocol, world="ideal"))
        return " ".join(each.text for each in result.unreached if each.kind == "limit")

    assert "64" in far_limits(NONE)
    assert "64" in far_limits("client-migration")
    assert len(reads) == 1
    protocol.extension.classes[0].linked.__globals__["WINDOW"] = 48
    assert "48" in far_limits(NONE)
