"""Slow readers lose nothing, absent ones lose their oldest events, and nothing grows for ever."""

import asyncio
import time

import pytest

from roamcheck.server.broker import BrokerError, EventsLost, backlog, link, retention, session
from support.brokers import in_event_loop, publish, take, until


@pytest.fixture(autouse=True)
def _small_limits(monkeypatch):
    monkeypatch.setattr(backlog, "MAX_QUEUED_EVENTS", 20)
    monkeypatch.setattr(session, "INBOX_EVENTS", 2)
    monkeypatch.setattr(session, "UNFINISHED_EVENTS", 1)
    monkeypatch.setattr(link, "WINDOW", 2)
    monkeypatch.setattr(link, "FRAME_MESSAGES", 2)
    monkeypatch.setattr(retention, "EXPIRY_SECONDS", 100)


async def stalled(brokers, home, count=100, name=None):
    """Return a reader whose queue is full, and the task of the publisher that waits for it."""
    reader, publisher = await brokers.client(home, {}, name=name), await brokers.client("b1")
    publishing = asyncio.create_task(publish(publisher, range(count)))
    limits = brokers.services[home].retention
    await until(lambda: (queue := limits.queue(reader.name)) and queue.is_overfull)
    for _ in range(500):
        await asyncio.sleep(0)
    assert not publishing.done()
    return reader, publishing


async def take_until(client, last):
    """Return the payloads up to `last`, and the number of events that were reported as lost."""
    payloads, lost = [], 0
    while last not in payloads:
        try:
            payloads += await take(client, 1)
        except EventsLost as error:
            lost += error.count
    return payloads, lost


@pytest.mark.parametrize("home", ["b1", "b3"])
@pytest.mark.parametrize("upset", ["nothing", "request", "reconnect", "move", "restart"])
@pytest.mark.parametrize("name", [None, "w"])
@in_event_loop
async def test_a_slow_reader_holds_its_publisher_back_and_loses_nothing(brokers, home, upset, name):
    brokers.start()
    reader, publishing = await stalled(brokers, home, name=name)
    if upset == "request":  # the answer overtakes the events
        await reader.subscribe({"other": 1})
    elif upset == "reconnect":
        reader._session.link.close()
    elif upset == "move":
        await reader.migrate("b2")
    elif upset == "restart":
        await brokers.stop(home)
        brokers.start(home)
    assert sorted(await take(reader, 100)) == [*range(100)]
    await publishing


@in_event_loop
async def test_flush_times_out_while_a_queue_is_full(brokers):
    brokers.start("b1")
    await stalled(brokers, "b1")
    with pytest.raises(BrokerError, match="unconfirmed"):
        await publish(await brokers.client("b1", timeout=0.2), [0])


@pytest.mark.parametrize("home", ["b1", "b3"])
@in_event_loop
async def test_publishers_that_give_up_add_nothing_to_a_full_queue(brokers, home):
    brokers.start()
    _, publishing = await stalled(brokers, home)
    await until(lambda: any(each.is_waiting for each in brokers.services["b1"].links.values()))
    publishing.cancel()
    for number in range(5):
        publisher = await brokers.client("b1")
        publisher.timeout = 0.02
        with pytest.raises(BrokerError, match="unconfirmed"):
            await publish(publisher, [f"late {number}"])
        publisher.disconnect()
    assert not [event for event in brokers.services["b1"].store.owed if "late" in event]


@in_event_loop
async def test_each_finished_event_keeps_a_named_reader_present(brokers, monkeypatch):
    monkeypatch.setattr(session, "INBOX_EVENTS", 100)
    brokers.start("b1")
    reader, publishing = await stalled(brokers, "b1", name="w")
    payloads = await take(reader, 1)
    for _ in range(3):
        brokers.pass_seconds(retention.ABSENT_SECONDS - 5)
        payloads += await take(reader, 1)
        await reader.subscribe({})
    assert payloads + await take(reader, 96) == [*range(100)]
    await publishing


@in_event_loop
async def test_any_progress_keeps_a_reader_present(brokers):
    brokers.start("b1")
    reader, publishing = await stalled(brokers, "b1")
    broker_end = brokers.services["b1"].links[reader.name]
    reader._session.inbox.size += session.INBOX_BYTES  # so that it goes on pausing
    for taken in (1, 2):
        brokers.pass_seconds(retention.ABSENT_SECONDS - 5)
        await take(reader, 1)
        reader._session.link.send_ack()  # as its next heartbeat would
        await until(lambda taken=taken: broker_end.peer_pause == taken)
    reader._session.inbox.size -= session.INBOX_BYTES
    await reader.subscribe({})
    assert await take(reader, 98) == [*range(2, 100)]
    await publishing


@pytest.mark.parametrize("how", ["silent", "disconnected", "disconnected, and a restart"])
@in_event_loop
async def test_an_absent_reader_loses_the_oldest_events_and_learns_how_many(brokers, how):
    brokers.start("b1")
    reader, publishing = await stalled(brokers, "b1")
    if how == "silent":
        brokers.pass_seconds(retention.ABSENT_SECONDS + 1)
    else:
        reader.disconnect()
        await until(lambda: reader.name not in brokers.services["b1"].links)
        brokers.pass_seconds(retention.RETURN_SECONDS)
    await publishing
    assert "queue overflow" in brokers.warnings[0]
    if "restart" in how:
        await brokers.stop("b1")
        brokers.start("b1")
    await reader.resume()
    payloads, lost = await take_until(reader, 99)
    assert (len(payloads) + lost, payloads[-20:]) == (100, [*range(80, 100)])


@in_event_loop
async def test_a_reader_that_blocks_the_event_loop_still_sends_heartbeats(brokers, monkeypatch):
    monkeypatch.setattr(link, "HEARTBEAT_SECONDS", 0.01)
    monkeypatch.setattr(link, "MAX_MISSED_HEARTBEATS", 10**6)
    brokers.start("b1")
    reader, publishing = await stalled(brokers, "b1")
    before = reader._session.link.last_heartbeat
    time.sleep(0.03)
    await reader.receive()
    assert reader._session.link.last_heartbeat > before
    publishing.cancel()


@in_event_loop
async def test_the_total_of_all_queues_is_limited(brokers, monkeypatch):
    monkeypatch.setattr(retention, "MAX_TOTAL_BYTES", 10_000)
    brokers.start("b1")
    for name in "uvw":
        await (await brokers.client("b1", {}, name=name)).close()
    service = brokers.services["b1"]
    await until(lambda: not service.links)
    brokers.pass_seconds(retention.RETURN_SECONDS)
    await publish(await brokers.client("b1"), range(20))
    assert service.store.size <= 10_000
    for name in "uvw":
        payloads, lost = await take_until(await brokers.client("b1", name=name), 19)
        assert len(payloads) + lost == 20


@in_event_loop
async def test_the_number_of_clients_is_limited(brokers, monkeypatch):
    monkeypatch.setattr(retention, "MAX_CLIENTS", 2)
    brokers.start("b1")
    await (await brokers.client("b1", {}, name="away")).close()
    await brokers.client("b1")
    with pytest.raises(BrokerError, match="2 clients, which is their limit"):
        await brokers.client("b1")
    await brokers.client("b1", name="away")


def known(brokers):
    return {name for each in brokers.services.values() for name, _ in each.router.state.directions}


@pytest.mark.parametrize("broker", ["b1", "b3"])
@in_event_loop
async def test_only_a_client_without_a_name_expires_and_it_is_told(brokers, broker):
    brokers.start()
    clients = [await brokers.client("b3", {}, name=name) for name in (None, "w")]
    publisher = await brokers.client("b1")
    for client in clients:
        client.disconnect()
    await publish(publisher, [0])
    await until(lambda: len(brokers.services["b3"].router.backlogs) == 2)
    brokers.pass_seconds(retention.EXPIRY_SECONDS)
    await until(lambda: known(brokers) == {"w"})
    assert [*brokers.services["b3"].store.owed.values()] == [["w"]]
    for client in clients:
        await client.migrate(broker)
        await client.wait_for_brokers()
    await publish(publisher, [1])
    with pytest.raises(EventsLost, match="had expired"):
        await clients[0].receive()
    assert [await take(clients[0], 1), await take(clients[1], 2)] == [[1], [0, 1]]


@in_event_loop
async def test_a_client_behind_a_broker_that_is_down_does_not_expire(brokers):
    brokers.start()
    far, publisher = await brokers.client("b3", {}), await brokers.client("b1")
    await brokers.stop("b2")
    await until(lambda: "b2" not in brokers.services["b1"].links)
    await publish(publisher, [0])
    brokers.pass_seconds(2 * retention.EXPIRY_SECONDS)
    brokers.start("b2")
    assert await take(far, 1) == [0]


@pytest.mark.parametrize("running", [("b1", "b2", "b3"), ("b2", "b3"), ("b3",)], ids="-".join)
@in_event_loop
async def test_a_closed_client_without_a_name_leaves_no_record(brokers, running):
    brokers.start(*running)
    await (client := await brokers.client("b3", {})).close()
    await until(lambda: client.name not in brokers.services["b3"].links)
    brokers.pass_seconds(retention.RETURN_SECONDS)
    await until(lambda: not known(brokers))
