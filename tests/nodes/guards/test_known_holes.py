"""The documented gaps of class nodes, and the warnings that point at them."""

import pytest

from roamcheck import ModelError, check
from support.class_nodes import Program, is_violated
from support.commands import roamcheck

known_hole = pytest.mark.xfail(
    strict=True, raises=(AssertionError, pytest.fail.Exception), reason="known hole"
)

# Small integers hash to themselves, so these sets yield 1 first under every hash seed.
LOCAL_SET = Program("", "assert next(iter({k for k in (1, 2)})) == 1")
RERUN_SET = Program("self.x = {1, 2}; self.g = (k for k in 'ab')", "assert [*self.x][0] == 1")
HIDDEN = {
    "time.time": Program("", "assert functools.partial(time.time)() > 0"),
}
HELPERS = """\
CLOCK = functools.partial(time.time)
def pair(): return {1, 2}
"""
WARNED = [
    "self.x = {1, 2}\nself.y = list(self.x)",
    "os.getenv('CLASS_NODE_TEST')",
    "from os import environ\nenviron.get('CLASS_NODE_TEST')",
    "CLOCK()",
    "defaultdict(time.time)[0]",
    "import numpy\nnumpy.random.rand()",
]
SILENT = [
    "self.x = {self.n}",
    "for k in self.x - {1}: self.y = k",
    "self.x |= {3}\nself.y = list(self.x)",
    "self.y = self.choose({1, 2}); self.broadcast({'node'}, m)",
    "if m == 'a': self.x = set()\nelse: self.y = list(self.x)",
    "x = pair()\nx = sorted(x)\nself.y = list(x)",
]


@pytest.fixture(autouse=True)
def restored_environment(monkeypatch):
    monkeypatch.setenv("CLASS_NODE_TEST", "")


@known_hole
@pytest.mark.parametrize("program", [LOCAL_SET, RERUN_SET], ids=["local", "rerun"])
def test_fixme_every_set_is_iterated_in_every_order(program, tmp_path):
    assert is_violated(program.check(tmp_path))


def is_order_noticed(use, tmp_path):
    """The source does not show that `literal_eval` returns a set, so only a run can."""
    code = f"import ast\nmembers = ast.literal_eval('{{1, 2}}')\nassert {use} == 1"
    result = Program("", code).check(tmp_path)
    return is_violated(result) or bool(result.warnings)


@pytest.mark.parametrize(
    "use",
    [
        "[k for k in members][0]",
        "tuple(members)[0]",
        "list(members)[0]",
        "sorted(members, key=bool)[0]",
        "((got := []).extend(members) or got)[0]",
    ],
)
def test_a_loop_over_a_set_of_unknown_origin_is_noticed(use, tmp_path):
    assert is_order_noticed(use, tmp_path)


@known_hole
@pytest.mark.parametrize("use", ["members.pop()", "[*dict.fromkeys(members)][0]", "[*members][0]"])
def test_fixme_any_use_of_a_set_of_unknown_origin_is_noticed(use, tmp_path):
    assert is_order_noticed(use, tmp_path)


@known_hole
@pytest.mark.parametrize("name", HIDDEN)
def test_fixme_hidden_state_and_clocks_are_refused(name, tmp_path):
    with pytest.raises(ModelError):
        HIDDEN[name].check(tmp_path)


@known_hole
def test_fixme_restored_set_has_its_exact_type(tmp_path):
    assert Program("self.x = set()", "assert type(self.x) is set").check(tmp_path).ok


@pytest.mark.parametrize("name", HIDDEN)
def test_verdict_locates_hidden_state_and_clocks(name, tmp_path):
    (warning,) = HIDDEN[name].check(tmp_path).warnings
    assert HIDDEN[name].location(name) in warning


def test_command_prints_the_warning(tmp_path):
    done = roamcheck("check", LOCAL_SET.write(tmp_path))
    assert done.returncode == 3
    assert LOCAL_SET.location("next(iter") in done.stdout + done.stderr


@pytest.mark.parametrize("receive", WARNED)
def test_warning_names_the_line(receive, tmp_path):
    program = Program("self.x = {1, 2}", receive, module=HELPERS)
    (warning,) = program.check(tmp_path).warnings
    assert program.location(receive.splitlines()[-1]) in warning


@pytest.mark.parametrize("receive", ["self.walk({1, 2})", "self.x = {1, 2}; self.walk([])"])
def test_warning_follows_a_set_into_a_method(receive, tmp_path):
    members = "def walk(self, x): return dict.fromkeys(x), dict.fromkeys(self.x)"
    program = Program("self.x = []", receive, members=members)
    (warning,) = program.check(tmp_path).warnings
    assert program.location("def walk") in warning


@pytest.mark.parametrize(
    "members",
    [
        "async def walk(self): return {1, 2}.pop()",
        "async def pair(self): return {1, 2}\n"
        "async def walk(self): return (await self.pair()).pop()",
        "async def pairs(self): yield {1, 2}\n"
        "async def walk(self): return [x.pop() async for x in self.pairs()]",
    ],
)
def test_warning_names_the_line_in_a_coroutine(members, tmp_path):
    program = Program("", "self.walk().close()", members=members)
    (warning,) = program.check(tmp_path).warnings
    assert f"a set may be iterated at {program.location('def walk')}," in warning


@pytest.mark.parametrize("receive", SILENT)
def test_sets_whose_order_is_covered_get_no_warning(receive, tmp_path):
    result = Program("self.x = {1, 2}", receive, module=HELPERS).check(tmp_path)
    assert result.ok
    assert not result.warnings


def test_warning_does_not_need_the_source():
    namespace = {"__name__": "__main__"}
    exec(LOCAL_SET.source(), namespace)
    assert "Subject.receive" in " ".join(check(namespace["network"]).warnings)
