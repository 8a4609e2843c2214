"""A program's sets iterate alike in every copy, and no class stays patched for that."""

import asyncio
import weakref
from abc import ABC
from dataclasses import dataclass, field

import pytest

from roamcheck import Network, Program, check

pytestmark = pytest.mark.integration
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
    result = check(Network({"node": Collector(kind, container)}, always=[finds_its_members]))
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
    result = check(Network({"node": Supervisor()}, at_last=[all_ended]))
    assert {each.status for each in result.properties.values()} == {"holds"}
