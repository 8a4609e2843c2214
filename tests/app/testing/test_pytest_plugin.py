"""The pytest plugin: what is collected, what a claim says when it
fails, and that others are left alone.
"""

from __future__ import annotations

import re
import sys
from importlib import import_module
from pathlib import Path

import pytest

from roamcheck import check, load, replay
from roamcheck.checker.files import bundled
from roamcheck.checker.options import SamplingOptions
from roamcheck.checker.result import PropertyResult, Result
from roamcheck.checker.stats import Stats
from roamcheck.checker.verdict import HoldsWithin, Unknown

pytest_plugins = ["pytester"]

EXAMPLES = Path(__file__).parents[3] / "examples"
SCENARIO = bundled()["child-above-parent"]
# which would load Hypothesis anew in every run
QUIET = ("-p", "no:cacheprovider", "-p", "no:xdist", "-p", "no:hypothesispytest")


def look_at_everything() -> None:
    """Load all that a claim loads: pytester takes out of the process what a run
    within it has loaded, and numpy can be loaded once.
    """
    traces = check(load("child-above-parent", world="ideal")).traces
    assert all(str(traces[name]) for name in ("no-routing-loop", "eventual-quiescence"))
    for module in ("fixture", "scenario_files"):
        import_module(f"roamcheck.app.testing.{module}")


look_at_everything()


@pytest.fixture
def scenario(pytester: pytest.Pytester) -> pytest.Pytester:
    """child-above-parent stands in the folder, as mine.toml, and expects nothing."""
    (pytester.path / "mine.toml").write_text(SCENARIO, encoding="utf-8")
    return pytester


def said(result: pytest.RunResult) -> str:
    return result.stdout.str()


# ---- what is collected ---------------------------------------------------------------------------


def test_a_scenario_that_expects_nothing_is_left_alone(scenario):
    (scenario.path / "pyproject.toml").write_text('[tool.other]\nformat = "x"\n')
    assert scenario.runpytest_inprocess(*QUIET).ret == pytest.ExitCode.NO_TESTS_COLLECTED


@pytest.mark.parametrize(
    "how", [("--roamcheck",), ("mine.toml",), ("-o", "roamcheck_collect=true")]
)
def test_it_is_collected_when_it_is_asked_for(scenario, how):
    result = scenario.runpytest_inprocess(*QUIET, "--collect-only", "-q", *how)
    assert "mine.toml::delivered" in said(result)
    assert "mine.toml::hop-count-exact" not in said(result), "the papers do not promise it"
    assert "11 tests collected" in said(result)


def test_what_it_expects_decides(scenario):
    text = SCENARIO + (
        '\n[expect]\ndelivered = "violated"\nno-routing-loop = { violated-within = 3'
        ' }\nno-duplicate = "violated"\n'
    )
    (scenario.path / "mine.toml").write_text(text, encoding="utf-8")
    result = scenario.runpytest_inprocess(*QUIET, "-rA")
    passed = set(re.findall(r"^PASSED mine.toml::(\S+)", said(result), re.MULTILINE))
    assert passed == {"delivered", "well-formed", "one-next-hop", "no-phantom", "timestamp-bound"}
    assert "no-routing-loop is violated, but not within 3 steps" in said(result)
    assert "no-duplicate holds, and was expected to be violated" in said(result)
    assert "routing-converged is violated, and was expected to hold" in said(result)


def test_a_file_may_expect_something_of_several_protocols_and_readings(scenario):
    expect = (
        '\n[[expect]]\nreadings = "amended"\n[[expect]]\nprotocol = "modular"\nno-duplicate ='
        ' "holds"\n'
    )
    (scenario.path / "mine.toml").write_text(SCENARIO + expect, encoding="utf-8")
    result = scenario.runpytest_inprocess(*QUIET, "-rA", "-k", "no-duplicate or delivered")
    assert "PASSED mine.toml::delivered[amended]" in said(result)
    assert "PASSED mine.toml::no-duplicate[modular]" in said(result)


def test_a_bad_scenario_is_told_in_one_line(scenario):
    text = SCENARIO + '\n[expect]\ndelivered = "hold"\n'
    (scenario.path / "mine.toml").write_text(text, encoding="utf-8")
    result = scenario.runpytest_inprocess(*QUIET)
    assert result.ret == pytest.ExitCode.INTERRUPTED
    assert (
        f'mine.toml:{text.count(chr(10))}: expect.delivered = "hold": no such expectation; write'
        in said(result)
    )
    assert "Traceback" not in said(result)
    assert "app/testing/" not in said(result)


def test_a_scenario_that_the_protocol_does_not_know_is_told_in_one_line(scenario):
    (scenario.path / "mine.toml").write_text(
        SCENARIO + '\n[expect]\nprotocol = "phoenix"\n', encoding="utf-8"
    )
    assert "mine.toml: nothing can be expected: phoenix does not know migrate" in said(
        scenario.runpytest_inprocess(*QUIET)
    )


# ---- what a failure says -------------------------------------------------------------------------


def test_a_failure_tells_the_counterexample_and_no_stack(pytester):
    pytester.makepyfile(
        'def test_it(roamcheck):\n    roamcheck("child-above-parent",'
        ' world="ideal").violated("delivered").holds("no-routing-loop")\n'
    )
    result = pytester.runpytest_inprocess(*QUIET)
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(
        [
            "*.py:2: no-routing-loop is violated, and was expected to hold",
            "child-above-parent  *",
            "protocol mft-pubsub (*), readings printed, *",
            "a shortest counterexample, 4 steps:",
            "   1  b4 migrates to b1   [[]5a*",
            "        path = b1 → b4 → b3 → b4",
            "        5a  TR19 Alg. 5 *",
            "FAILED *::test_it - *",
        ]
    )
    assert "def test_it" not in said(result)
    assert "app/testing/" not in said(result)


def test_traces_are_written_named_and_replay(pytester):
    pytester.makepyfile(
        'def test_it(roamcheck):\n    roamcheck("child-above-parent",'
        ' world="ideal").violated("delivered", within=6).holds("no-routing-loop")\ndef'
        ' test_other(roamcheck):\n    roamcheck("child-above-parent",'
        ' world="ideal").violated("delivered")\n    roamcheck("child-above-parent",'
        ' readings="amended").holds("delivered")\n'
    )
    result = pytester.runpytest_inprocess(*QUIET, "--roamcheck-traces", "kept")
    names = sorted(path.name for path in (pytester.path / "kept").iterdir())
    module = next(pytester.path.glob("test_*.py")).name
    assert names == [
        f"{module}-test_{end}.jsonl"
        for end in ("it.delivered", "it.no-routing-loop", "other.delivered")
    ]
    for name in names:
        assert str(pytester.path / "kept" / name) in said(result)
        assert replay(pytester.path / "kept" / name).length in (4, 6)
    assert f"trace: {pytester.path / 'kept' / names[1]}" in said(result)


def test_a_folder_that_cannot_be_written_is_told_in_one_line(pytester):
    pytester.makepyfile(
        'def test_it(roamcheck):\n    roamcheck("child-above-parent").violated("delivered")\n'
    )
    (pytester.path / "kept").write_text("a file")
    result = pytester.runpytest_inprocess(*QUIET, "--roamcheck-traces", "kept")
    result.assert_outcomes(failed=1)
    assert "cannot be written" in said(result)


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (
            'roamcheck("child-above-parnt").holds()',
            "no bundled scenario of that name; did you mean child-above-parent?",
        ),
        (
            'roamcheck("child-above-parent", protocol="modula").holds()',
            "no protocol is called 'modula'; choose from simple-routing, ",
        ),
        (
            'roamcheck("child-above-parent", reading={"queue": "x"}).holds()',
            "reading queue has no value 'x'; values are per-entry, per-subscriber",
        ),
        (
            'roamcheck("child-above-parent", readings={"queue": "per-entry"}).holds()',
            "readings takes the name of a set (printed, amended); single values go into reading",
        ),
        (
            'roamcheck("child-above-parent", engine="fast").holds()',
            "engine must be one of tabled, reference, search, got 'fast'",
        ),
        (
            'roamcheck("child-above-parent", proto="modular")',
            "roamcheck(…) takes no proto; it takes scenario, params, world, losses, protocol, ",
        ),
        (
            'roamcheck("child-above-parent").holds("deliverd")',
            "no property is called 'deliverd'; choose from well-formed, ",
        ),
        (
            'roamcheck("child-above-parent", protocol="modular").holds("timestamp-bound")',
            "is not applicable, and was expected to hold: modular keeps no timestamps",
        ),
        (
            'roamcheck("child-above-parent", protocol="phoenix").holds()',
            "is no scenario for this protocol: phoenix does not know migrate",
        ),
        ('roamcheck("child-above-parent").violated()', "violated: name a property"),
        ("roamcheck().holds()", "which scenario?"),
        (
            'roamcheck("child-above-parent", max_states=9).holds("no-duplicate")',
            "neither proved nor refuted, and was expected to hold: the first 9 states",
        ),
    ],
)
def test_what_makes_no_sense_is_told_in_one_line(pytester, call, message):
    pytester.makepyfile(f"def test_it(roamcheck):\n    {call}\n")
    result = pytester.runpytest_inprocess(*QUIET)
    result.assert_outcomes(failed=1)
    assert message in said(result)
    assert "Error" not in said(result)


# ---- the marker ----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("given", "passes"),
    [
        ('"child-above-parent"', False),
        ('"child-above-parent", readings="amended"', True),
        ('"child-above-parent", properties=["no-duplicate", "no-phantom"]', True),
        ('scenario="child-above-parent", holds="delivered"', False),
        (
            (
                'scenario="child-above-parent", reading={"hop-test": "home"},'
                ' holds="no-routing-loop", engine="reference"'
            ),
            True,
        ),
        ('scenario="child-above-parent", world="ideal", violated="delivered", within=6', True),
        ('scenario="child-above-parent", world="ideal", violated="delivered", within=5', False),
        (
            (
                'scenario="child-above-parent", world="ideal", violated={"delivered": 6,'
                ' "no-routing-loop": 4}, holds=["no-duplicate"]'
            ),
            True,
        ),
        (
            (
                'scenario="child-above-parent", world="ideal", violated={"delivered": 6,'
                ' "no-routing-loop": 3}'
            ),
            False,
        ),
        ('scenario="child-above-parent", within=3', False),
        ('scenario="child-above-parent", propertys="delivered"', False),
        ("", False),
    ],
)
def test_a_marker_expects(pytester, given, passes):
    pytester.makepyfile(
        f"import pytest\n\n@pytest.mark.roamcheck({given})\ndef test_it():\n    pass\n"
    )
    result = pytester.runpytest_inprocess(*QUIET, "--strict-markers")
    result.assert_outcomes(passed=int(passes), failed=int(not passes))


def test_a_marker_that_takes_reading_for_readings_is_told_in_one_line(pytester):
    pytester.makepyfile(
        "import pytest\n"
        "@pytest.mark.roamcheck('child-above-parent', reading='amended')\n"
        "def test_it(): ..."
    )
    told = said(pytester.runpytest_inprocess(*QUIET)).splitlines()
    message = "reading takes {name: value}, got 'amended'; a named set goes into readings"
    assert message in told
    assert not [line for line in told if "Error" in line]


def test_a_marker_asks_and_the_body_looks(pytester):
    pytester.makepyfile("""
        import unittest, pytest
        pytestmark = pytest.mark.roamcheck("child-above-parent", protocol="modular")

        def test_answer(roamcheck_answer):
            assert roamcheck_answer.counterexample("delivered") is not None
            assert "        received = " in roamcheck_answer.story("delivered")
            assert roamcheck_answer.story("no-duplicate") == ""

        def test_defaults(roamcheck):
            assert roamcheck().result.to_json()["protocol"] == "modular"
            assert roamcheck(protocol="mft-pubsub").result.to_json()["protocol"] == "mft-pubsub"

        @pytest.mark.roamcheck(holds="no-duplicate")
        def test_closer(): ...

        class Old(unittest.TestCase):
            @pytest.mark.roamcheck(holds="delivered")
            def test_fails(self): ...
    """)
    pytester.runpytest_inprocess(*QUIET).assert_outcomes(passed=3, failed=1)


def test_an_answer_without_a_marker_is_refused(pytester):
    pytester.makepyfile("def test_it(roamcheck_answer):\n    pass\n")
    assert "this test has no such marker" in said(pytester.runpytest_inprocess(*QUIET))


# ---- a protocol of one's own ---------------------------------------------------------------------


@pytest.mark.integration
def test_the_examples_do_what_they_say(pytester):
    for path in EXAMPLES.glob("*.py"):
        (pytester.path / path.name).write_text(path.read_text(encoding="utf-8"), encoding="utf-8")
    pytester.runpytest_subprocess(*QUIET).assert_outcomes(passed=22)


CAFE = (EXAMPLES / "cafe.py").read_text(encoding="utf-8")
ASKS = """
import pytest
from roamcheck import Network
from cafe import cafe
"""


def test_a_marker_takes_a_network_and_a_forgotten_claim_fails(pytester):
    pytester.makepyfile(cafe=CAFE)
    pytester.makepyfile(
        ASKS
        + """
@pytest.mark.roamcheck(cafe(), violated="once", within=5, holds="arrives")
def test_marked(): ...

def test_forgotten(roamcheck):
    roamcheck(cafe())

def test_no_such_step(roamcheck):
    roamcheck(cafe()).runs(["deliver(b1, s)"])
"""
    )
    result = pytester.runpytest_subprocess(*QUIET)
    result.assert_outcomes(passed=1, failed=2)
    assert "test_forgotten calls roamcheck and claims nothing" in said(result)
    assert "deliver(b1, s) cannot happen; these can: tell(b1, news), walk(s, b1, b2)" in said(
        result
    )


@pytest.mark.integration
def test_a_counterexample_that_was_kept_is_replayed_first(pytester):
    pytester.makepyfile(cafe=CAFE)
    pytester.makepyfile(ASKS + "def test_it(roamcheck):\n    roamcheck(cafe()).holds('once')\n")
    traces = ("--roamcheck-traces", "kept")
    first = pytester.runpytest_subprocess(*QUIET, *traces)
    again = pytester.runpytest_subprocess(*QUIET, *traces)
    assert "once is violated, and was expected to hold" in said(first)
    assert "once is still violated, by the run that was kept" in said(again)
    pytester.makepyfile(cafe=CAFE.replace("(*self.got, event)", "(*{*self.got, event},)"))
    pytester.runpytest_subprocess(*QUIET, *traces).assert_outcomes(passed=1)


# ---- among others --------------------------------------------------------------------------------


def test_nothing_is_loaded_where_nothing_is_asked(scenario):
    scenario.makepyfile("""
        import sys
        def test_it():
            heavy = ("numpy", "numba", "rich", "click", "networkx")
            loaded = [name for name in sys.modules if name.split(".")[0] in heavy]
            ours = [name for name in sys.modules if name.startswith("roamcheck.")]
            assert loaded == []
            assert [name for name in ours if not name.startswith("roamcheck.app")] == []
    """)
    scenario.runpytest_subprocess(*QUIET).assert_outcomes(passed=1)


@pytest.mark.integration
def test_workers_of_xdist_say_the_same(scenario):
    (scenario.path / "mine.toml").write_text(
        SCENARIO + '\n[expect]\ndelivered = "violated"\n', encoding="utf-8"
    )
    options = ("-n", "2", "--dist", "loadgroup", "--roamcheck-traces", "kept", "-k", "deliver")
    result = scenario.runpytest_subprocess(
        "-p", "no:cacheprovider", "-p", "no:hypothesispytest", *options
    )
    result.assert_outcomes(passed=1, failed=1)
    assert "eventual-delivery is violated, and was expected to hold" in said(result)
    assert f"{scenario.path / 'kept' / 'mine.toml-delivered.jsonl'}" in said(result)


@pytest.mark.integration
def test_the_engine_search_is_used(pytester):
    pytester.makepyfile(
        'def test_it(roamcheck):\n    roamcheck("child-above-parent").violated("no-routing-loop")\n'
    )
    options = (
        "--roamcheck-engine",
        "search",
        "--roamcheck-examples",
        "300",
        "--roamcheck-seed",
        "1",
    )
    pytester.runpytest_inprocess(*QUIET, *options).assert_outcomes(passed=1)


def test_the_engine_search_without_hypothesis(pytester, monkeypatch):
    monkeypatch.setitem(sys.modules, "roamcheck.checker.sampling.hypothesis_guide", None)
    monkeypatch.delattr("roamcheck.checker.sampling.hypothesis_guide", raising=False)
    pytester.makepyfile(
        'def test_it(roamcheck):\n    roamcheck("child-above-parent").violated("no-routing-loop")\n'
    )
    result = pytester.runpytest_inprocess(*QUIET, "--roamcheck-engine", "search")
    result.assert_outcomes(failed=1)
    assert "pip install '.[guides]'" in said(result)


def test_what_the_engine_search_has_not_refuted_is_said_to_be_unproved(pytester, monkeypatch):
    verdicts = {
        "delivered": HoldsWithin("9 runs"),
        "eventual-delivery": Unknown("not violated in 9 runs"),
    }
    properties = {name: PropertyResult(verdict) for name, verdict in verdicts.items()}
    stats = Stats(complete=False, examples=9, sampling=SamplingOptions())
    monkeypatch.setattr(
        "roamcheck.app.api.search",
        lambda system, **_: Result(system, "hypothesis", properties, stats),
    )
    pytester.makepyfile(
        "def test_it(roamcheck):\n    roamcheck('child-above-parent', engine='search',"
        f" properties={(*verdicts,)}).holds()\n"
    )
    result = pytester.runpytest_inprocess(*QUIET)
    result.assert_outcomes(passed=1)
    assert (
        "roamcheck: 2 claims that a property holds: no violation was found by the engine search,"
        " which proves nothing" in said(result)
    )
