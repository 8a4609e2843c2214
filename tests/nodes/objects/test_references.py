"""Names in forms are distinct, and independent of the process and of how a model is loaded."""

import configparser
import os
import subprocess
import sys
from collections.abc import MutableMapping

import numpy as np
import pytest

import roamcheck
from roamcheck.nodes.objects.freezing import UnsupportedState, freeze
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.objects.thawing import thaw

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


def test_digest_ignores_hash_seed_and_module_name(tmp_path):
    (tmp_path / "package").mkdir()
    (tmp_path / "package" / "__init__.py").touch()
    digests = []
    for seed, name in enumerate(["holder.py", "package/renamed.py"]):
        (path := tmp_path / name).write_text(MODEL)
        environment = os.environ | {"PYTHONHASHSEED": str(seed)}
        digests += [
            subprocess.check_output([sys.executable, path], env=environment, text=True).strip(),
            roamcheck.load(path)
            .builder()
            .with_model(lambda model: model.initial_states[0][0].node.digest),
        ]
    assert len(set(digests)) == 1


@pytest.mark.parametrize(
    "sentinel",
    [configparser._UNSET, MutableMapping._MutableMapping__marker, np._NoValue],
    ids=["global", "class attribute", "singleton"],
)
def test_library_sentinel_keeps_its_identity_and_other_objects_are_copied(sentinel):
    token = object()
    restored = thaw(freeze([token, sentinel], References()).form, References())
    assert restored[0] is not token
    assert restored[1] is sentinel


class Configured(roamcheck.Node):
    def __init__(self):
        self.fallback, self.has_failed = configparser._UNSET, False

    def receive(self, sender, message):
        try:
            configparser.ConfigParser().get("section", "key", fallback=self.fallback)
        except configparser.Error:
            self.has_failed = True


def test_violation_that_depends_on_a_standard_library_sentinel_is_found():
    def works(a):
        return not a.has_failed

    net = roamcheck.Network({"a": Configured()}, [], [roamcheck.Inject("a", 1)], always=[works])
    assert roamcheck.check(net)[works].trace.length == 1
