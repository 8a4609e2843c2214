"""Tasks, futures and their helpers have equal forms exactly if they are in the same state."""

import asyncio
import contextvars
import sys
import weakref

import pytest

from roamcheck import Program
from roamcheck.nodes.objects.freezing import UnsupportedState, freeze
from roamcheck.nodes.objects.references import References

VARIABLE = contextvars.ContextVar("variable")


class Target:
    def __init__(self, number):
        self.number = number


async def wait(number=0):
    await asyncio.Future()


async def started(coroutine, **options):
    task = asyncio.create_task(coroutine, **options)
    await asyncio.sleep(0)
    return task


async def result(number):
    future = asyncio.Future()
    future.set_result(number)
    return future


async def attribute(number):
    future = asyncio.Future()
    future.label = number
    return future


async def callbacks(number):
    future = asyncio.Future()
    for _ in range(number):
        future.add_done_callback(id)
    return future


async def variable(number):
    return await started(wait(number))


async def name(number):
    return await started(wait(), name=f"worker {number}")


async def cancellations(number):
    task = await started(wait())
    for _ in range(number):
        task.cancel()
    return task


async def cancel_message(number):
    task = await started(wait())
    task.cancel(str(number))
    await asyncio.sleep(0)
    return task


async def context(number):
    VARIABLE.set(number)
    return await started(wait())


async def token(number):
    made = VARIABLE.set(0)
    if number == 1:
        VARIABLE.reset(made)
        VARIABLE.set(0)
    return made


async def generator(number):
    sys.set_asyncgen_hooks(None, None)  # they lead to the real loop

    async def produce():
        for _ in (0, 0, 0):
            yield await asyncio.sleep(0)

    async def consume():
        async for _ in produce():
            await anext(produce(), None)

    task = asyncio.create_task(consume())
    for _ in range(2 * number):
        await asyncio.sleep(0)
    return task


async def weak(number):
    targets = [Target(1), Target(2)]
    return targets, weakref.ref(targets[number - 1])


async def proxy(number):
    targets = [Target(1), Target(2)]
    return targets, weakref.proxy(targets[number - 1])


async def weak_containers(number):
    target = Target(number)
    return target, weakref.WeakSet([target]), weakref.WeakValueDictionary({0: target})


CASES = [result, attribute, callbacks, variable, name, cancellations, cancel_message, context]


@pytest.mark.parametrize("case", [*CASES, token, generator, weak, proxy, weak_containers])
def test_forms_differ_only_if_the_states_do(case):
    references = References([Program])

    async def form(number):
        return freeze(await case(number), references, ignore=["_loop"]).form

    first, again, other = (asyncio.run(form(number)) for number in (1, 1, 2))
    assert first == again
    assert first != other


def test_readers_do_not_apply_to_other_networks():
    with pytest.raises(UnsupportedState):
        freeze(contextvars.Context(), References())
