"""A program's sets iterate alike in every copy, and no class stays patched for that."""

import asyncio
import weakref
from abc import ABC
from dataclasses import dataclass, field
from unittest.mock import MagicMock

import pytest

from roamcheck import ModelError, Network, Program, check

SUBCLASSES = []


class Member(ABC):  # noqa: B024  # a metaclass is the point
    def __init_subclass__(cls):
        SUBCLASSES.append(cls)

    def __init__(self, number):
        self.number = number


class Slotted:
    __slots__ = ("number",)

    def __new__(cls, number):
        instance = super().__new__(cls)
        instance.number = number
        return instance


@dataclass(eq=False)
class Room:
    number: int
    members: set = field(default_factory=set)


LOBBY = Room(-1)
NAMES = {LOBBY: "lobby"}


class Collector(Program):
    overlaps = 0

    def __init__(self, kind, container):
        self.kind = kind
        self.members = container()
        self.kept = []
        self.seen = []

    async def main(self):
        for _ in range(2):
            for _ in range(3):
                self.kept.append(self.kind(len(self.kept)))
                self.members.add(self.kept[-1])
            self.seen += [member.number for member in self.members]
            assert NAMES[LOBBY] == "lobby"
            assert self.kind is Slotted or type(self.kept[0]) is self.kind
            await asyncio.sleep(1)


def finds_its_members(node):
    return all(member in node.members and isinstance(member, node.kind) for member in node.kept)


@pytest.mark.parametrize(
    ("kind", "container"), [(Member, set), (Member, weakref.WeakSet), (Slotted, set), (Room, set)]
)
def test_objects_that_are_hashed_by_address(kind, container):
    before = dict(vars(kind)), dict(vars(asyncio.StreamWriter))
    network = Network({"node": Collector(kind, container)}, always=[finds_its_members])
    result = check(network, accept="set-order")  # six members have too many orders
    assert {each.status for each in result.properties.values()} == {"holds"}
    assert "one iteration order of each set" in " ".join(str(result).split())
    assert (dict(vars(kind)), dict(vars(asyncio.StreamWriter))) == before
    assert SUBCLASSES == []


class Supervisor(Program):
    overlaps = 0

    def __init__(self):
        self.ended = []

    async def work(self, number):
        try:
            await asyncio.Event().wait()
        finally:
            self.ended.append(number)

    async def main(self):
        tasks = {asyncio.create_task(self.work(number)) for number in range(6)}
        await asyncio.sleep(1)
        for task in asyncio.all_tasks() - {asyncio.current_task()}:
            task.cancel()
        await asyncio.wait(tasks)


def all_ended(node):
    return len(node.ended) == 6


def test_all_tasks():
    result = check(Network({"node": Supervisor()}, eventually_always=[all_ended]))
    assert {each.status for each in result.properties.values()} == {"holds"}


class Waiter(Program):
    overlaps = 0

    def __init__(self, method):
        self.method = method
        self.ended = []

    async def main(self):
        await getattr(self, self.method)()

    async def work(self, number, awaited=None):
        await (asyncio.sleep(1) if awaited is None else awaited)
        self.ended.append(number)

    async def completed(self):
        for awaited in asyncio.as_completed([*map(self.work, range(6))]):
            await awaited

    async def tasks(self):
        for task in {asyncio.Task(asyncio.sleep(1, number)) for number in range(6)}:
            self.ended.append(await task)

    async def futures(self):
        futures = [asyncio.Future() for _ in range(6)]
        everything = asyncio.gather(*map(self.work, range(6), futures))
        assert isinstance(everything, asyncio.Future)
        assert isinstance(asyncio.current_task(), asyncio.Future)
        assert not isinstance(everything, asyncio.Task)
        await asyncio.sleep(1)
        for future in set(futures):
            future.set_result(None)
        await everything

    async def closures(self):
        self.ended = [function() for function in {lambda n=n: n for n in range(200)}]


@pytest.mark.parametrize("method", ["completed", "tasks", "futures"])
def test_tasks_and_futures_however_they_are_made(method):
    result = check(
        Network({"node": Waiter(method)}, eventually_always=[all_ended]), accept="set-order"
    )
    assert {each.status for each in result.properties.values()} == {"holds"}
    assert (asyncio.Future, asyncio.Task) == (asyncio.futures.Future, asyncio.tasks.Task)


def test_an_order_that_cannot_be_fixed_is_refused():
    with pytest.raises(ModelError, match="set of functions or other objects, use a list or a dict"):
        check(Network({"node": Waiter("closures")}, eventually_always=[all_ended]))


update = MagicMock()


class Stubbed(Program):
    async def main(self):
        await asyncio.sleep(1)

    def store(self):
        for key in {"a", "b"}:
            update(key)


def test_the_search_for_sets_does_not_change_a_mock():
    assert check(Network({"a": Stubbed()})).ok
    assert not update.mock_calls
