"""The documented gaps of class nodes, and the warnings that point at them."""

import pytest

from roamcheck import ModelError, check
from support.class_nodes import Program, is_violated
from support.commands import roamcheck

known_hole = pytest.mark.xfail(
    strict=True, raises=(AssertionError, pytest.fail.Exception), reason="known hole"
)

# These numbers want the same place in a set, so their order is that of insertion.
COLLIDING_SET = Program("", "assert next(iter({k for k in (1, 9)})) == 1")
HIDDEN = {
    "time.time": Program("", "assert functools.partial(time.time)() > 0"),
}
HELPERS = """\
CLOCK = functools.partial(time.time)
def pair(): return {1, 2}
"""
WARNED = [
    "self.x = {1, 9}\nself.y = list(self.x)",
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


@pytest.mark.parametrize("first", "ab")
def test_a_set_in_a_node_that_is_rerun_is_explored(first, tmp_path):
    init = "self.x = {'a', 'b'}; self.g = (k for k in 'ab')"
    assert is_violated(Program(init, f"assert [*self.x][0] == {first!r}").check(tmp_path))


@known_hole
def test_fixme_the_order_in_a_pickled_file_is_explored(tmp_path):
    receive = (
        "import io, pickle\npickle.dump({'x', 'y'}, file := io.BytesIO())\n"
        "self.x = file.getvalue().index(b'x')"
    )
    plain = Program("", receive.replace("{'x', 'y'}", "['x', 'y']")).check(tmp_path)
    assert Program("", receive).check(tmp_path).stats.states > plain.stats.states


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
    done = roamcheck("check", COLLIDING_SET.write(tmp_path))
    assert done.returncode == 3
    assert COLLIDING_SET.location("next(iter") in done.stdout + done.stderr


@pytest.mark.parametrize("receive", WARNED)
def test_warning_names_the_line(receive, tmp_path):
    program = Program("self.x = {1, 2}", receive, module=HELPERS)
    (warning,) = program.check(tmp_path).warnings
    assert program.location(receive.splitlines()[-1]) in warning


@pytest.mark.parametrize("receive", SILENT)
def test_sets_whose_order_is_covered_get_no_warning(receive, tmp_path):
    result = Program("self.x = {1, 2}", receive, module=HELPERS).check(tmp_path)
    assert result.ok
    assert not result.warnings


def test_exploring_a_set_does_not_need_the_source():
    namespace = {"__name__": "__main__"}
    exec(Program("", "assert [*{'a', 'b'}] == ['a', 'b']").source(), namespace)
    assert is_violated(check(namespace["network"]))
