"""Names in forms are distinct, and independent of the process and of how a model is loaded."""

import os
import subprocess
import sys

import pytest

import roamcheck
from roamcheck.checker.objects.freezing import UnsupportedState, freeze
from roamcheck.checker.objects.references import References
from roamcheck.checker.objects.thawing import thaw

MODEL = """
import enum, logging, pathlib
import h2.connection
import roamcheck

def message_class():
    class Message:
        pass
    return Message

KINDS = {name: message_class() for name in {"x", "y", "z"}}
TABLE = {name: [] for name in {"x", "y", "z"}}
Color = enum.Enum("Color", "RED GREEN BLUE")
NOTHING = object()

class Holder(roamcheck.Node):
    shared = [1]

    def __init__(self):
        self.sets = {"x", "y", ("z", 1)}, {*Color}, {pathlib.PurePath("a"), pathlib.PurePath("b")}
        self.parts = KINDS["y"](), TABLE["y"], NOTHING, self.shared, logging.getLogger(__name__)
        self.functions = lambda: 1, lambda: self, message_class
        self.h2 = h2.connection.H2Connection()

    def receive(self, sender, message):
        pass

def network():
    return roamcheck.Network({"a": Holder()})

if __name__ == "__main__":
    print(roamcheck.load(network).with_model(lambda model: model.initial_states[0][0].node.digest))
"""


def new_class():
    class Message:
        pass

    return Message


def test_namesakes_are_numbered_by_the_roots_and_not_by_use():
    ours, theirs = ([new_class(), new_class()] for _ in range(2))
    form = freeze([ours[1](), ours[0]()], References(ours)).form
    assert [*map(type, thaw(form, References(theirs)))] == theirs[::-1]


def test_namesakes_outside_the_roots_are_distinct_but_local():
    kinds, references = [new_class(), new_class()], References()
    form = freeze(kinds, references).form
    assert thaw(form, references) == kinds
    assert len(references.local_names) == 2
    with pytest.raises(UnsupportedState, match="this process has not defined"):
        thaw(form, References())


def test_lambdas_on_one_line_stay_distinct():
    form = freeze([lambda: 1, lambda: 2], References()).form
    assert [function() for function in thaw(form, References())] == [1, 2]


@pytest.mark.integration
def test_digest_ignores_hash_seed_and_module_name(tmp_path):
    (tmp_path / "package").mkdir()
    (tmp_path / "package" / "__init__.py").touch()
    digests = []
    for seed, name in enumerate(["holder.py", "package/renamed.py"]):
        (path := tmp_path / name).write_text(MODEL)
        environment = os.environ | {"PYTHONHASHSEED": str(seed)}
        digests += [
            subprocess.check_output([sys.executable, path], env=environment, text=True).strip(),
            roamcheck.load(path).with_model(lambda model: model.initial_states[0][0].node.digest),
        ]
    assert len(set(digests)) == 1
