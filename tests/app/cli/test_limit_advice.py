"""After a pass that names a limit, `help:` gives a hunt that goes past that limit."""

import shlex

import pytest

from support.commands import roamcheck

MODEL = """
from roamcheck import Inject, Network, Node
class Peer(Node):
    count = 0
    def receive(self, sender, message):
        self.count += 1
        assert self.count < {limit}
def model({parameter}):
    return Network({{"a": Peer()}}, may=[Inject("a", "x")], at_most={bound})
"""


def passed(folder, *words, limit=20, parameter="moves=2", bound="moves"):
    path = folder / "counter.py"
    path.write_text(MODEL.format(limit=limit, parameter=parameter, bound=bound))
    done = roamcheck(*words, path, "--workers=1")
    assert done.returncode == 0
    return done.stdout


@pytest.mark.parametrize("words", [["check"], ["hunt", "--seeds=3"]])
def test_the_advised_hunt_finds_the_bug_at_the_limit(words, tmp_path):
    _, *advice = shlex.split(passed(tmp_path, *words).splitlines()[-1])
    assert roamcheck(*advice, "--workers=1", "--traces", tmp_path).returncode == 1


def test_a_fixed_bound_needs_an_edit(tmp_path):
    assert "write at_most=ALL" in passed(tmp_path, "check", parameter="", bound=2)


def test_no_hunt_is_advised_for_sixteen_bits(tmp_path):
    text = " ".join(passed(tmp_path, "check", limit=2**16).split())
    assert "narrow it" in text
    assert "roamcheck hunt" not in text
