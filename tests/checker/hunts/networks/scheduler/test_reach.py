"""A hunt can draw whatever `check` can do, and nothing else. See `support/histories.py`."""

from importlib import import_module
from pkgutil import iter_modules

import pytest

from roamcheck.model.compiler import faults
from roamcheck.model.compiler.faults.base import Fault
from roamcheck.model.compiler.faults.common_clock import CommonClock
from roamcheck.model.compiler.faults.registry import used_faults
from roamcheck.nodes.learned import Learned
from roamcheck.pubsub.network import KINDS
from support.histories import Oracle
from support.probes import PROBES

# Drawing stops once all is drawn, so only a failure costs so many. Whatever the seeds, a history
# that one run in 10,000 has is then missed once in 20,000 times.
MAX_RUNS = 100_000
# This is drawn within MAX_RUNS, but only after minutes.
TOO_RARE = {"tcp late_accepts, timed": {("race", ("deliver", "learn"))}}
# One for each way in which a driver has excluded a history, and for each kind of link. A costly
# probe is left out if `test_fault_orders.py` has a test of the same hole.
IN_CI = (
    *("a crash", "crashes", "partitions", "partitions, timed"),
    *("a crash and a partition", "a crash and a loss, timed", "disconnects", "links, timed"),
    *("a loss and a duplicate in a burst, timed", "losses in a burst, timed", "duplicates"),
    *("beats", "a link among beats, timed", "a link in a stream, timed", "early_timeouts"),
    *("a cut handler", "return_lost, timed", "synchronous crashes, timed", "capacity"),
    *("tcp crashes", "tcp partitions", "tcp connections, timed", "concurrent_moves", "on_rest"),
    "synchronous cuts",
    *("client-move", "migrate"),
)


@pytest.mark.parametrize(
    "name",
    [pytest.param(name, marks=() if name in IN_CI else pytest.mark.slow) for name in PROBES],
)
def test_a_hunt_draws_exactly_the_histories_of_the_model(name):
    oracle = Oracle(PROBES[name])
    missed = oracle.possible - TOO_RARE.get(name, set())
    with oracle.drawing():
        for seed in range(MAX_RUNS):
            drawn = oracle.drawn(seed)
            assert not drawn - oracle.possible, f"seed {seed} leaves the model"
            missed -= drawn
            if not missed:
                return
    pytest.fail("never drawn:\n" + "\n".join(map(str, sorted(missed))))


def fault_classes():
    for found in iter_modules(faults.__path__, f"{faults.__name__}."):
        for value in vars(import_module(found.name)).values():
            if isinstance(value, type) and issubclass(value, Fault) and value is not Fault:
                yield value


def test_each_fault_has_a_probe():
    networks = [probe.model(probe.graph) for probe in PROBES.values()]
    probed = {fault for network in networks for fault in used_faults(network, Learned())}
    # A common clock serves single executions, so `check` has no histories for it.
    assert probed == {fault for fault in fault_classes() if not issubclass(fault, CommonClock)}


def test_each_kind_of_pubsub_move_has_a_probe():
    assert {*KINDS} <= PROBES.keys()


def test_the_named_probes_exist():
    assert {*IN_CI, *TOO_RARE} <= PROBES.keys()
