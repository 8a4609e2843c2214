"""Every search agrees that an exception in a `leads_to` goal matters only while a trigger waits."""

import asyncio
from contextlib import nullcontext
from dataclasses import dataclass
from functools import partial

import pytest

import roamcheck as api
from roamcheck import Inject, Network, Node, Program
from roamcheck.checker.distributed_search import engine as spark
from roamcheck.checker.engines import auto
from support.local_cluster import PicklingCluster
from support.logs import random_logs, save_logs
from support.sampling import search

pytestmark = pytest.mark.filterwarnings("ignore::roamcheck.RoamcheckWarning")

# A shop goes through these phases, one for each message. `shipped` raises in "idle" and "lost".
CORRECT = ("idle", "placed", "packed", "shipped", "idle")
STUCK = ("idle", "placed", "packed")
RAISING = ("idle", "placed", "lost", "shipped")  # the trigger is false again, but still waits


class Shop(Node):
    def __init__(self, phases):
        self.phases = phases

    def receive(self, sender, message):
        self.phases = self.phases[1:]
        if len(self.phases) > 1:
            self.send("depot", "next")


@dataclass(frozen=True)
class FrozenShop:
    phases: tuple

    def receive(self, sender, message):
        return FrozenShop(self.phases[1:]), [("depot", "next")] if len(self.phases) > 2 else []


class ProgramShop(Program):
    def __init__(self, phases):
        self.phases = phases

    async def main(self):
        while len(self.phases) > 1:
            await asyncio.sleep(1)
            self.phases = self.phases[1:]


class Depot(Node):
    def receive(self, sender, message):
        self.send(sender, message)


def placed(shop):
    return shop.phases[0] == "placed"


def shipped(shop):
    return {"placed": False, "packed": False, "shipped": True}[shop.phases[0]]


def any_placed(each: Shop):
    return placed(each)


def any_shipped(each: Shop):
    return shipped(each)


def net_shipped(net):
    return shipped(net.nodes["shop"])


def trade(phases, kind=Shop, pair=(placed, shipped), size=1, **options):
    """Return a network with a shop that gets an order, and `size` whose goal always raises."""
    nodes = {"shop": kind(phases), "depot": Depot()}
    nodes |= {f"closed{n}": Shop(("idle",)) for n in range(size)}
    return Network(nodes, moves=[Inject("shop", "tea")], leads_to=[pair], **options)


def programs(phases):
    return Network({"shop": ProgramShop(phases)}, leads_to=[(placed, shipped)])


MODELS = {
    "class": trade,
    "frozen": partial(trade, kind=FrozenShop),
    "per node": partial(trade, pair=(any_placed, any_shipped)),
    "net": partial(trade, pair=(placed, net_shipped)),
    "timed": partial(trade, latency=1),
    "programs": programs,
}
SEARCHES = {
    "reference": partial(api.check, engine="reference"),
    "tabled": api.check,
    "no audit": partial(api.check, audit=0),
    "hunt": partial(api.hunt, examples=3, workers=1),
    "search": partial(search, examples=3),
}


def require_agreement(search, model, folder, passing_code=0):
    assert search(model(CORRECT)).exit_code == passing_code
    (trace,) = search(model(STUCK)).traces.values()
    trace.save(folder / "stuck.jsonl")
    assert api.replay(folder / "stuck.jsonl", model(STUCK)).violation is not None
    with pytest.raises(Exception, match="'lost'"):
        search(model(RAISING))


@pytest.mark.parametrize("search", SEARCHES)
@pytest.mark.parametrize("model", MODELS)
def test_searches_agree(model, search, tmp_path):
    passing_code = 3 if search == "search" else 0  # the sampler alone never passes
    require_agreement(SEARCHES[search], MODELS[model], tmp_path, passing_code)


def test_deviations_agree(tmp_path):
    require_agreement(partial(api.check, deviations=1), programs, tmp_path)


@pytest.mark.parametrize("engine", ["compiled", "spark"])
def test_the_engines_for_large_models_agree(engine, monkeypatch, tmp_path):
    monkeypatch.setattr(auto, "COMPILE_THRESHOLD", 0)
    monkeypatch.setattr(spark, "open_cluster", lambda _: nullcontext(PicklingCluster(2)))
    search = partial(api.check, engine="spark" if engine == "spark" else "tabled")
    require_agreement(search, trade, tmp_path)


def simulated(phases, folder):
    return api.simulate(trade(phases), runs=2).exit_code


def measured(phases, folder):
    return api.probability(trade(phases), loss=0).exit_code()


def scoped(phases, folder):
    options = {"nodes": 2, "workers": 1, "accept": "partial-graph"}  # only the size matters
    return api.check(lambda graph: trade(phases, size=len(graph)), **options).exit_code


def validated(phases, folder):
    logs, has_ended, _ = random_logs(api.load(trade(phases, pair=(placed, placed))), 0, 20)
    assert has_ended
    folder.mkdir()
    return api.validate(save_logs(folder, logs, has_ended), trade(phases)).exit_code


@pytest.mark.parametrize("exit_code", [simulated, measured, scoped, validated])
def test_other_questions_agree(exit_code, tmp_path):
    assert exit_code(CORRECT, tmp_path / "correct") == 0
    assert exit_code(STUCK, tmp_path / "stuck") == 1
    with pytest.raises(Exception, match="'lost'"):
        exit_code(RAISING, tmp_path / "raising")
