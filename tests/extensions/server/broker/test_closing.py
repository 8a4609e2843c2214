"""If its broker keeps no unfinished events, a client that closes hands them back, or says so."""

import asyncio

import pytest

from roamcheck.server.broker import BrokerError, client, link, session
from support.brokers import in_event_loop, publish, take, until


@pytest.fixture(autouse=True)
def _broker_of_0_16(monkeypatch):
    monkeypatch.setattr(session, "UNFINISHED_EVENTS", 0)


async def with_unread_events(brokers, count=2):
    """Start b1, and return the client "w" with the events 0, 1, ... in its inbox."""
    brokers.start("b1")
    first = await brokers.client("b1", {}, name="w")
    await publish(first, range(count))
    await first.subscribe({})  # its echo follows the events
    return first


async def take_as_successor(brokers, count=2):
    return await take(await brokers.client("b1", {}, name="w"), count)


@in_event_loop
async def test_events_stay_readable_if_requeueing_fails(brokers):
    first = await with_unread_events(brokers)
    brokers.services["b1"].on_message = lambda connection, _: connection.close()
    with pytest.raises(BrokerError, match="requeueing"):
        await first.close()
    assert await take(first, 2) == [0, 1]


@in_event_loop
async def test_concurrent_closes_requeue_once(brokers):
    first = await with_unread_events(brokers)
    await asyncio.gather(first.close(), first.close())
    assert await take_as_successor(brokers) == [0, 1]


@in_event_loop
async def test_failed_close_can_be_retried(brokers):
    first = await with_unread_events(brokers)
    await brokers.stop("b1")
    first.timeout = 0.02
    with pytest.raises(BrokerError):
        await first.close()
    brokers.start("b1")
    first.timeout = None
    await first.close()
    assert await take_as_successor(brokers) == [0, 1]


@in_event_loop
async def test_displaced_client_reports_its_unread_events(brokers):
    first = await with_unread_events(brokers)
    await brokers.client("b1", {}, name="w")
    await until(lambda: first._error)
    with pytest.raises(BrokerError, match="not requeued: another client"):
        await first.close()
    assert [event.payload async for event in first] == [0, 1]


@in_event_loop
async def test_exception_does_not_cut_requeueing_short(brokers, monkeypatch, caplog):
    monkeypatch.setattr(client, "GRACE_SECONDS", 0)
    monkeypatch.setattr(link, "FRAME_MESSAGES", 2)  # so that the events need several windows
    first = await with_unread_events(brokers, 200)
    await first.receive()
    await first.__aexit__(KeyError)
    assert not caplog.messages
    assert await take_as_successor(brokers, 200) == [*range(200)]


@in_event_loop
async def test_exception_without_a_broker_logs_what_is_lost(brokers, monkeypatch, caplog):
    monkeypatch.setattr(client, "GRACE_SECONDS", 0)
    first = await with_unread_events(brokers)
    await brokers.stop("b1")
    await first.publish({})
    await first.__aexit__(KeyError)
    assert caplog.messages == [
        "w: closed with published events unconfirmed",
        "w: closed without requeueing its unread events",
    ]


@in_event_loop
async def test_closed_client_does_not_wait_for_brokers(brokers):
    first = await with_unread_events(brokers)
    await first.close()
    with pytest.raises(BrokerError, match="the client is closed"):
        await first.wait_for_brokers()
