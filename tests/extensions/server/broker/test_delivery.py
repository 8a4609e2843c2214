"""Delivery between clients, through moves, disconnects, restarts and full queues."""

import asyncio
import socket
from itertools import permutations
from random import Random

import pytest

from roamcheck.server.broker import BrokerError, link
from support.brokers import NAMES, in_event_loop, publish, take, until
from support.tables import sample


@in_event_loop
async def test_overlapping_filters_deliver_once_also_to_the_publisher(brokers):
    brokers.start()
    both = await brokers.client("b1", {"n": {"ge": 2}}, {"n": {"in": [1, 2]}})
    other = await brokers.client("b3", {"n": {"lt": 2}})
    for n in range(4):
        await both.publish({"n": n}, n)
    await both.unsubscribe({"n": {"ge": 2.0}})
    for n in (3, 1):
        await both.publish({"n": n}, n)
    assert await take(both, 4) == [1, 2, 3, 1]
    assert await take(other, 3) == [0, 1, 1]


@in_event_loop
async def test_payloads_arrive_unchanged(brokers):
    brokers.start()
    payloads = [b"\0\xff\n", "é\n\ud800", None, {"a": [1.5, "lost"]}, '"' * 130_000]
    subscriber = await brokers.client("b3", {})
    await publish(await brokers.client("b1"), payloads)
    assert await take(subscriber, 5) == payloads


@pytest.mark.parametrize("broker", sample(NAMES, rows=3))
@pytest.mark.parametrize("missed", [3, 6_000])
@in_event_loop
async def test_attaching_without_replay_skips_only_the_missed_events(brokers, broker, missed):
    brokers.start()
    subscriber, publisher = await brokers.client("b3", {}), await brokers.client("b1")
    await publish(publisher, ["unread"])
    await subscriber.wait_for_brokers()
    subscriber.disconnect()
    await publish(publisher, range(missed))
    await subscriber.migrate(broker, replay=False)
    await publish(publisher, ["new"])
    assert await take(subscriber, 2) == ["unread", "new"]
    for replay in (False, True):
        subscriber.disconnect()
        await publish(publisher, [replay])
        await subscriber.resume(replay)
    assert await take(subscriber, 1) == [True]


@pytest.mark.parametrize("broker", ["b1", "b3"])
@pytest.mark.parametrize("count", sample([5, 5_000], rows=1, seed=4))
@in_event_loop
async def test_named_client_leaves_its_unread_events_to_its_successor(brokers, broker, count):
    brokers.start()
    first, publisher = await brokers.client("b3", {}, name="w"), await brokers.client("b1")
    await publish(publisher, range(count))
    assert await take(first, 1) == [0]
    await asyncio.gather(first.close(), publish(publisher, range(count, 2 * count)))
    assert [event async for event in first] == []
    second = await brokers.client(broker, {}, name="w")
    second.disconnect()
    await second.close()
    await second.resume()
    assert sorted(await take(second, 2 * count - 1)) == [*range(1, 2 * count)]


@in_event_loop
async def test_busy_broker_delivers_before_it_has_handled_a_whole_burst(brokers, monkeypatch):
    monkeypatch.setattr(link, "SLICE_SECONDS", 0)
    brokers.start("b1")
    subscriber, publisher = await brokers.client("b1", {}), await brokers.client("b1")
    burst = asyncio.create_task(publish(publisher, range(100)))
    assert await take(subscriber, 1) == [0]
    connection = brokers.services["b1"].links[publisher.name]
    assert connection.unhandled
    connection.close()  # the rest of the frame must not count as acknowledged
    await burst
    assert await take(subscriber, 99) == [*range(1, 100)]


@in_event_loop
async def test_accepted_connection_has_no_nagle_delay(brokers):
    brokers.start("b1")
    client = await brokers.client("b1")
    accepted = brokers.services["b1"].links[client.name].wire.transport.get_extra_info("socket")
    assert accepted.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)


async def disturb(brokers, client, random):
    """Move a client or break one link, at any point of the exchanges in progress."""
    choice = random.randrange(4)
    if choice == 0:
        await client.migrate(random.choice(NAMES))
    elif choice == 1:
        client.disconnect()
    elif choice == 2:
        await client.subscribe({"unused": random.random()})
    elif links := list(brokers.services[random.choice(NAMES)].links.values()):
        random.choice(links).close()


@pytest.mark.parametrize("seed", sample(range(12), rows=4))
@pytest.mark.parametrize("crashes", [False, True])
# asyncio leaves a transport half made if its server closes while it accepts.
@pytest.mark.filterwarnings("ignore:.*_SelectorTransport.__del__")
@in_event_loop
async def test_random_faults_lose_and_duplicate_nothing(brokers, seed, crashes, monkeypatch):
    monkeypatch.setattr(link, "SLICE_SECONDS", 0 if seed % 2 else 1)
    brokers.start()
    random, moves = Random(seed), []
    clients = [await brokers.client(name, {}) for name in NAMES]
    for n in range(120):
        await random.choice(clients).publish({}, n)
        moves.append(asyncio.create_task(disturb(brokers, random.choice(clients), random)))
        if crashes and n % 20 == 10:
            await brokers.stop(name := random.choice(NAMES))
            brokers.start(name)
        for _ in range(random.randrange(1, 9)):
            await asyncio.sleep(0)
    await asyncio.gather(*moves)
    for client in clients:
        await client.resume()
        await client.wait_for_brokers()
    for n, client in enumerate(clients, 120):
        await client.publish({}, n)
    for client in clients:
        received = []
        while not set(received) >= set(range(123)):
            received += await take(client, 1)
        await client.close()
        received += [event.payload async for event in client]
        assert len(received) == len(set(received))


@pytest.mark.parametrize("order", list(permutations(NAMES)), ids="-".join)
@in_event_loop
async def test_brokers_start_in_any_order(brokers, order):
    clients = []
    for name in order:
        brokers.start(name)
        clients.append(await brokers.client(name, {}))
    for client in clients:
        await client.wait_for_brokers()
    for client in clients:
        await client.publish({}, client.broker)
    for client in clients:
        assert sorted(await take(client, 3)) == list(NAMES)


@pytest.mark.parametrize("broker", ["b1", "b3"])
@in_event_loop
async def test_named_client_inherits_the_queue_and_displaces_its_namesake(brokers, broker):
    brokers.start()
    await (await brokers.client("b3", {}, name="phone")).close()
    await publish(await brokers.client("b2"), ["missed"])
    second = await brokers.client("b1", {}, name="phone")
    assert await take(second, 1) == ["missed"]
    await brokers.client(broker, {}, name="phone")
    with pytest.raises(BrokerError, match="another client"):
        await second.receive()


@in_event_loop
async def test_frozen_subscriber_slows_its_publisher_until_it_is_dropped(brokers, monkeypatch):
    monkeypatch.setattr(link, "WINDOW", 2)
    monkeypatch.setattr(link, "FRAME_MESSAGES", 2)
    brokers.start()
    subscriber, publisher = await brokers.client("b3", {}), await brokers.client("b1")
    subscriber._session.link.wire.transport.pause_reading()
    publishing = asyncio.create_task(publish(publisher, range(200)))
    frozen = brokers.services["b3"].links[subscriber.name]
    await until(lambda: frozen.is_congested)
    for _ in range(1000):
        await asyncio.sleep(0)
    assert not publishing.done()
    assert len(frozen.undelivered()) <= 12
    while not frozen.closed.is_set():
        frozen.on_heartbeat()
    await publishing
    await subscriber.resume()
    assert sorted(await take(subscriber, 200)) == list(range(200))


@in_event_loop
async def test_delivered_events_and_departed_publishers_leave_no_state(brokers):
    brokers.start("b1")
    subscriber, service = await brokers.client("b1", {}), brokers.services["b1"]
    before = service.router.state
    publisher = await brokers.client("b1")
    await publish(publisher, range(300))
    await publisher.resume()
    await publisher.close()
    await take(subscriber, 300)
    await until(lambda: [end.undelivered() for end in service.links.values()] == [[]])
    assert service.router.state == before
    assert service.router.backlogs == service.probes.waves == service.downstream == {}
    assert (service.store.owed, service.store.rows, service.store.size) == ({}, {}, 0)
