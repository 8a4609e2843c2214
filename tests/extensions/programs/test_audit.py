"""The audit of programs: it exposes a reader that omits a part, and raises no false alarm."""

import asyncio
import contextvars
import weakref
from dataclasses import replace

import pytest

from roamcheck import Network, Program, check
from roamcheck.checker.core.live.live_nodes import LiveState
from roamcheck.programs.plugin import ALL_READERS as READERS

WORD = contextvars.ContextVar("word")


class Keeper(Program):
    """Keeps a choice in one place, and reveals it after a timer."""

    overlaps = 0
    word = "good"

    def pick(self):
        return self.choose(["good", "bad"])


class InVariable(Keeper):
    async def main(self):
        word = self.pick()
        await asyncio.sleep(1)
        self.word = word


class InResult(Keeper):
    async def main(self):
        async def work():
            return self.pick()

        task = asyncio.create_task(work())
        await asyncio.sleep(1)
        self.word = await task


class InContext(Keeper):
    async def main(self):
        WORD.set(self.pick())
        await asyncio.sleep(1)
        self.word = WORD.get()


def is_good(a):
    return a.word == "good"


def omit(monkeypatch, kind, is_omitted):
    read = READERS[kind].read

    def read_less(value):
        return [part for part in read(value) if not is_omitted(part)]

    monkeypatch.setitem(READERS, kind, replace(READERS[kind], read=read_less))


@pytest.mark.parametrize(
    ("program", "kind", "is_omitted", "subject"),
    [
        (InVariable, asyncio.Task, asyncio.iscoroutine, "._coro.word"),
        (InResult, asyncio.Task, lambda part: part in ("good", "bad"), "._result"),
        (InContext, contextvars.Context, lambda part: True, ".(word)"),
    ],
)
def test_a_reader_that_omits_a_part_is_exposed(program, kind, is_omitted, subject, monkeypatch):
    network = Network({"a": program()}, always=[is_good])
    assert check(network)["is_good"].status == "violated"
    omit(monkeypatch, kind, is_omitted)
    assert check(network, audit=0)["is_good"].status == "holds"
    result = check(network)
    assert result["is_good"].status == "unknown"
    assert result.audit.disagreement.subject.endswith(subject)


class Resource:
    def __init__(self, owner, is_cyclic):
        self.owner = owner
        self.cycle = self if is_cyclic else None

    def __del__(self):
        self.owner.freed = not self.owner.freed


class Dropper(Program):
    """Only the reference count frees its resources, at a moment that its inputs determine."""

    overlaps = 0
    freed = False

    def __init__(self, is_cyclic):
        self.is_cyclic = is_cyclic

    async def main(self):
        for _ in range(3):
            resource = Resource(self, self.is_cyclic)
            await asyncio.sleep(1)
            del resource
            await asyncio.sleep(1)


def is_anything(a):
    return a.freed in (False, True)


@pytest.mark.parametrize("is_cyclic", [False, True])
def test_the_audit_does_not_move_a_finalizer(is_cyclic):
    result = check(Network({"a": Dropper(is_cyclic)}, always=[is_anything]), audit=600)
    assert result.audit.disagreement is None, result
    assert result.audit.steps == 600


def test_a_disturbance_that_does_not_recur_is_no_disagreement(monkeypatch):
    restore = LiveState.restore
    disturbed = []

    def disturb_once(state):
        program = restore(state)
        if state.history.length == 2 and not disturbed:
            disturbed.append(state)
            program.freed = not program.freed
        return program

    monkeypatch.setattr(LiveState, "restore", disturb_once)
    result = check(Network({"a": Dropper(is_cyclic=False)}, always=[is_anything]))
    assert disturbed
    assert result["is_anything"].status == "holds"


class Channel:
    pass


@pytest.mark.parametrize(
    "container",
    [
        weakref.WeakSet,
        lambda items: weakref.WeakKeyDictionary(dict.fromkeys(items)).keys(),
        lambda items: weakref.WeakValueDictionary(enumerate(items)).values(),
    ],
    ids=["set", "keys", "values"],
)
def test_a_suspended_loop_over_a_weak_container_is_no_disagreement(container):
    class Restoring(Keeper):
        async def main(self):
            self.channels = [Channel(), Channel()]
            for _ in container(self.channels):
                await asyncio.sleep(1)

    check(Network({"a": Restoring()}, always=[is_good]), audit=20).assert_holds()
