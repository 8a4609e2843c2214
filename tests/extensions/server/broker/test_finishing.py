"""A named client's event stays with its broker until the application has finished with it."""

import asyncio
from contextlib import suppress

import pytest

from roamcheck.server.broker import BrokerError, Client, EventsLost, session
from support.brokers import in_event_loop, publish, take, until


async def worker_with_events(brokers, count=5):
    brokers.start()
    worker = await brokers.client("b3", {}, name="w")
    await publish(await brokers.client("b1"), range(count))
    await until(lambda: worker._session.inbox)
    return worker


async def left_to_successor(brokers):
    successor = await brokers.client("b2", name="w")
    await publish(await brokers.client("b1"), ["end"])
    payloads = []
    while (payload := (await successor.receive()).payload) != "end":
        payloads.append(payload)
    return payloads


async def raise_inside_with(worker):
    async with worker:
        await take(worker, 2)
        raise KeyError


async def close_in_finally(worker):
    try:
        await take(worker, 2)
        raise KeyError
    finally:
        await worker.close()


async def cancel_inside_with(worker):
    async with worker:
        await take(worker, 2)
        asyncio.current_task().cancel()
        await asyncio.sleep(0)


async def close_after_a_task_has_failed(worker):
    async def consume():
        await take(worker, 2)
        raise KeyError

    await asyncio.gather(consume(), return_exceptions=True)
    await worker.close()


async def close_while_a_task_is_cancelled(worker):
    async def consume():
        await take(worker, 2)
        await asyncio.Future()

    task = asyncio.create_task(consume())
    await until(lambda: worker._session.taken == 2)
    task.cancel()
    await worker.close()


async def vanish(worker):
    await take(worker, 2)
    await worker.wait_for_brokers()
    worker.disconnect()


@pytest.mark.parametrize(
    "stop",
    [
        *(raise_inside_with, close_in_finally, cancel_inside_with, vanish),
        *(close_after_a_task_has_failed, close_while_a_task_is_cancelled),
    ],
)
@in_event_loop
async def test_the_event_in_hand_goes_back(brokers, stop):
    worker = await worker_with_events(brokers)
    await asyncio.gather(stop(worker), return_exceptions=True)
    assert await left_to_successor(brokers) == [1, 2, 3, 4]


@pytest.mark.parametrize("upset", ["nothing", "move", "offline", "restart"])
@in_event_loop
async def test_a_normal_close_leaves_exactly_the_unread_events(brokers, monkeypatch, upset):
    monkeypatch.setattr(session, "UNFINISHED_EVENTS", 200)
    worker = await worker_with_events(brokers, 500)
    await until(lambda: len(worker._session.inbox) >= 200)
    payloads = await take(worker, 3)
    if upset == "move":
        await worker.migrate("b1")
    elif upset == "offline":
        worker.disconnect()
    elif upset == "restart":
        await brokers.stop("b3")
        brokers.start("b3")
        await worker.wait_for_brokers()
    payloads += await take(worker, 100)
    await worker.close()
    assert [event async for event in worker] == []
    assert sorted(payloads + await left_to_successor(brokers)) == [*range(500)]


@in_event_loop
async def test_a_close_without_the_broker_warns_of_repeats(brokers, caplog):
    await take(worker := await worker_with_events(brokers), 1)
    await brokers.stop("b3")
    await worker.close()
    assert "may get finished events again" in caplog.text


@in_event_loop
async def test_one_task_does_not_finish_the_event_of_another(brokers):
    worker = await worker_with_events(brokers)
    await take(worker, 1)
    assert await asyncio.create_task(take(worker, 3)) == [1, 2, 3]
    assert await asyncio.create_task(take(worker, 1)) == [4]
    await worker.wait_for_brokers()
    worker.disconnect()
    assert await left_to_successor(brokers) == [0, 4]


@in_event_loop
async def test_a_displaced_client_stops_reading_and_closes(brokers):
    worker = await worker_with_events(brokers)
    assert await left_to_successor(brokers) == [*range(5)]
    await until(lambda: worker._error)
    with pytest.raises(BrokerError, match="another client"):
        await worker.receive()
    await worker.close()


@in_event_loop
async def test_closing_without_a_broker_loses_nothing(brokers, caplog):
    worker = await worker_with_events(brokers)
    await until(lambda: len(worker._session.inbox) == 5)
    await brokers.stop("b3")
    await worker.close()
    brokers.start("b3")
    assert (await left_to_successor(brokers), caplog.messages) == ([*range(5)], [])


@in_event_loop
async def test_a_loss_report_does_not_stop_each_successor(brokers):
    worker = await worker_with_events(brokers, 1)
    await take(worker, 1)
    await worker.close()
    brokers.services["b1"].report_loss("b2", "other")
    with suppress(EventsLost):
        async with Client(brokers.path, "b3", name="w") as second:
            await second.receive()
    assert await left_to_successor(brokers) == []


@in_event_loop
async def test_declining_the_replay_discards_more_than_a_window(brokers, monkeypatch):
    monkeypatch.setattr(session, "UNFINISHED_EVENTS", 2)
    brokers.start()
    await (worker := await brokers.client("b3", {}, name="w")).close()
    await publish(await brokers.client("b1"), range(500))
    await worker.resume(replay=False)
    await worker.close()
    assert await left_to_successor(brokers) == []
