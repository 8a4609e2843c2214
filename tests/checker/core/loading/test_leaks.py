"""A process that loads and checks many models keeps none of them."""

import gc
import weakref
from itertools import pairwise
from pathlib import Path

import pytest

import roamcheck
from roamcheck.nodes.support.class_caches import forget_classes
from roamcheck.nodes.values import identity as identities
from roamcheck.nodes.values.identity import SERIAL, identity, referent
from support.garbage import collect_garbage
from support.sweeps import small_plan
from support.tables import sample

EXAMPLES = Path(__file__).parents[4] / "examples"
# Each of these enters a table that has addresses as its keys.
BY_ADDRESS = """
from dataclasses import dataclass
from enum import Enum
from roamcheck import Network, Inject

NOTHING = object()
Colour = Enum("Colour", "RED")

@dataclass(frozen=True, eq=False)
class Token:
    pass

@dataclass(frozen=True)
class Box:
    content: object = NOTHING

    def receive(self, sender, message):
        return Box(message)

def model():
    moves = (Inject("box", item) for item in (Colour.RED, Token(), lambda: 0))
    return Network({"box": Box()}, [], moves, always=[lambda box: True])
"""


def live_objects():
    for _ in range(2):  # freeing a class frees the sentinels of its module
        forget_classes()
        collect_garbage()
    return len(gc.get_objects())


def growth(run):
    """Return the number of objects that survive each call of `run`.

    A leak shows in every round. What the rest of the process allocates meanwhile does not.
    """
    for _ in range(2):
        run()
    counts = [live_objects()]
    for _ in range(3):
        for _ in range(2):
            run()
        counts.append(live_objects())
    return min(after - before for before, after in pairwise(counts)) / 2


@pytest.mark.parametrize(
    "target",
    sample(
        ["two_phase_commit.py", "cafe.py", "classes/two_phase_commit.py", "by_address.py"], rows=1
    ),
)
def test_checks_of_a_model_file_leave_no_objects(target, tmp_path):
    (tmp_path / "by_address.py").write_text(BY_ADDRESS)
    path = (tmp_path if target == "by_address.py" else EXAMPLES) / target
    # The interpreter's own caches gain a few objects; a leaked module is hundreds.
    assert growth(lambda: roamcheck.check(roamcheck.load(path), max_states=60)) < 40


def test_scenario_jobs_leave_no_objects():
    plan = small_plan(("child-above-parent",))
    job = next(iter(plan.jobs))
    assert growth(lambda: plan.execute(job)) < 40


@pytest.mark.parametrize("target", [EXAMPLES / "cafe.py", "figure-1b"])
def test_loading_a_model_releases_earlier_classes(target):
    kind = type("Earlier", (), {})
    (serial,) = SERIAL.findall(identity(kind))
    reference = weakref.ref(kind)
    del kind
    roamcheck.load(target)
    gc.collect()
    assert reference() is referent(serial) is None


def test_objects_that_live_on_keep_their_encodings():
    values = (object(), float("nan"), lambda: 0, type("Kept", (), {})())
    encoding = identity(values)
    (unused,) = SERIAL.findall(identity(object()))
    forget_classes()
    assert identity(values) == encoding
    assert None not in map(referent, SERIAL.findall(encoding))
    assert unused not in identities.referents
