"""A restarted broker delivers the events that it accepts before it has relearned the filters.

Each test fixes the order of the steps: `publish` returns before the filters can come back.
"""

import asyncio
from itertools import product

import pytest

from roamcheck.server.broker import EventsLost, backlog, link, recovery, session
from roamcheck.spec.messages import BsubClaim
from support.brokers import NAMES, in_event_loop, publish, take, until
from support.tables import sample


async def stop(brokers, *names):
    """Crash brokers, and wait until their clients have noticed."""
    for name in names:
        await brokers.stop(name)
    await until(lambda: not any(c._session.link for c in brokers.clients if c.broker in names))


async def received(subscriber, publisher):
    """Return the payloads that arrive before a last event, sent once the brokers agree."""
    await subscriber.wait_for_brokers()
    await publisher.publish({"a": 1}, "end")
    payloads = []
    while (payload := (await subscriber.receive()).payload) != "end":
        payloads.append(payload)
    return payloads


def restarts():
    """Return the publisher's broker, the subscriber's, and the brokers that crash."""
    crashes = ("b1", "b2", "b3", "b1 b2", "b1 b3", "b2 b3", "b1 b2 b3")
    return product(NAMES, NAMES, crashes)


@pytest.mark.parametrize(("source", "home", "crashed"), sample(list(restarts()), rows=25))
@pytest.mark.parametrize("is_tree_first", [False, True])
@in_event_loop
async def test_events_published_before_the_filters_return_are_delivered(
    brokers, source, home, crashed, is_tree_first
):
    brokers.start()
    subscriber = await brokers.client(home, {"a": 1}, {"b": 1})
    publisher = await brokers.client(source)
    subscriber.disconnect()
    await stop(brokers, *crashed.split())
    for number, attributes in enumerate([{"a": 1}, {"b": 1}, {"c": 1}, {"a": 1, "b": 1}]):
        await publisher.publish(attributes, number)
    if source in crashed:
        brokers.start(source)
    await publisher.flush()
    for name in sorted(set(NAMES) - set(brokers.tasks)):
        brokers.start(name)
    if is_tree_first:
        await until(lambda: all(s.recovery.has_reached_all for s in brokers.services.values()))
    await subscriber.resume()
    assert sorted(await received(subscriber, publisher)) == [0, 1, 3]


@in_event_loop
async def test_absent_neighbour_stops_nobody_and_its_subscribers_catch_up(brokers):
    brokers.start()
    far = await brokers.client("b3", {})
    await stop(brokers, "b1", "b2")
    brokers.start("b1")
    publisher = await brokers.client("b1")  # it has never seen the old b1
    await publish(publisher, [0])
    near = [await brokers.client("b1", {}, name=name) for name in (None, "new")]
    await publish(publisher, [1])
    assert [await take(client, 1) for client in near] == [[1], [1]]
    brokers.start("b2")
    assert await received(far, publisher) == [0, 1]
    assert [await take(client, 1) for client in near] == [["end"], ["end"]]


@pytest.mark.parametrize("broker", ["b1", "b3"])
@in_event_loop
async def test_successor_of_a_named_client_catches_up(brokers, broker):
    brokers.start()
    await (await brokers.client(broker, {}, name="w")).close()
    await stop(brokers, broker, "b2")
    brokers.start(broker)
    await publish(publisher := await brokers.client(broker), [0])
    successor = await brokers.client(broker, {}, name="w")
    brokers.start("b2")
    assert await received(successor, publisher) == [0]


@in_event_loop
async def test_old_filters_that_cross_a_successors_still_count_as_relearned(brokers):
    brokers.start("b1", "b2")
    await publish(publisher := await brokers.client("b1"), [0])
    successor = await brokers.client("b1", {}, name="w")
    middle = brokers.services["b2"]
    await until(lambda: middle.router.state.number("w"))
    middle.recovery.after_control(BsubClaim("w", ("{}",), 1, False))  # as if b3 had sent it
    brokers.start("b3")
    assert await received(successor, publisher) == [0]


@pytest.mark.parametrize(("is_old_client", "expected"), [(False, [0]), (True, [0, 1])])
@in_event_loop
async def test_only_an_old_clients_new_filter_gets_earlier_events(
    brokers, monkeypatch, is_old_client, expected
):
    def greet_as_old_client(self, greet=link.AcknowledgedLink.greet, filters=None, **hello):
        greet(self, **hello)

    if is_old_client:
        monkeypatch.setattr(link.AcknowledgedLink, "greet", greet_as_old_client)
    brokers.start("b1")
    subscriber = await brokers.client("b1", {"a": 1})
    subscriber.disconnect()
    await stop(brokers, "b1")
    brokers.start()
    publisher = await brokers.client("b1")
    await publisher.publish({"a": 1}, 0)
    await publish(publisher, [1])
    await subscriber.resume()
    await subscriber.subscribe({})
    assert await received(subscriber, publisher) == expected


@in_event_loop
async def test_overflow_of_the_kept_events_is_reported(brokers, monkeypatch):
    monkeypatch.setattr(backlog, "MAX_QUEUED_EVENTS", 5)
    brokers.start()
    subscriber = await brokers.client("b3", {})
    await stop(brokers, "b1", "b2")
    brokers.start("b1")
    await publish(await brokers.client("b1"), range(12))
    assert "queue overflow: dropping the oldest events for unreached brokers" in brokers.warnings
    monkeypatch.setattr(backlog, "MAX_QUEUED_EVENTS", 50)
    brokers.start("b2")
    with pytest.raises(EventsLost, match="7 events"):
        await subscriber.receive()
    assert await take(subscriber, 5) == [7, 8, 9, 10, 11]


@in_event_loop
async def test_events_are_freed_only_after_every_broker_has_answered(brokers, monkeypatch):
    monkeypatch.setattr(recovery, "RETURN_SECONDS", 0)
    monkeypatch.setattr(recovery, "SURVEY_SECONDS", 0)
    brokers.start("b1", "b2")
    client = await brokers.client("b1", {})
    await publish(client, [0])
    await until(lambda: "b2" in brokers.services["b1"].links)
    for _ in range(200):
        await asyncio.sleep(0)
    state = brokers.services["b1"].recovery
    assert len(state.kept) == 1
    brokers.start("b3")
    await until(lambda: state.is_over)
    await publish(client, [1])
    assert await take(client, 2) == [0, 1]
    assert not state.kept


async def isolate_b3(brokers):
    """Cut b3 off, so that only b3 learns what its clients do next."""
    await stop(brokers, "b2")
    await until(lambda: "b2" not in brokers.services["b3"].links)


async def restart_b3(brokers, *subscribers):
    """Restart b3 and heal the tree while the subscribers are away. Return a publisher at b3."""
    for subscriber in subscribers:
        subscriber.disconnect()
    await stop(brokers, "b3")
    brokers.start("b2", "b3")
    await until(lambda: all(s.recovery.has_reached_all for s in brokers.services.values()))
    return await brokers.client("b3")


@pytest.mark.parametrize("home", NAMES)
@pytest.mark.parametrize("name", [None, "w"])
@in_event_loop
async def test_filters_that_only_the_restarted_broker_knew_get_their_events(brokers, home, name):
    brokers.start()
    adds = await brokers.client("b3", {"a": 1}, name=name)
    swaps = await brokers.client("b3", {"a": 1}, {"old": 1})
    await isolate_b3(brokers)
    await adds.subscribe({"b": 1})
    await adds.subscribe({"c": 1})
    await swaps.unsubscribe({"old": 1})
    await swaps.subscribe({"c": 1})
    publisher = await restart_b3(brokers, adds, swaps)
    for keys in ("a", "b", "c", "abc", "d"):
        await publisher.publish(dict.fromkeys(keys, 1), keys)
    await publisher.flush()
    for subscriber in (adds, swaps):
        await subscriber.migrate(home)
    assert sorted(await received(adds, publisher)) == ["a", "abc", "b", "c"]
    assert sorted(await received(swaps, publisher)) == ["a", "abc", "c"]


@pytest.mark.parametrize("home", NAMES)
@in_event_loop
async def test_a_restored_filter_gets_no_event_twice_or_from_when_it_was_not_held(
    brokers, monkeypatch, home
):
    monkeypatch.setattr(session, "REMEMBERED_IDS", 0)  # the client must not hide a duplicate
    brokers.start()
    early = await brokers.client("b1")  # b1 does not crash, and keeps these events
    await early.publish({"a": 1, "b": 1}, "before both filters")
    await early.flush()
    subscriber = await brokers.client("b3", {"a": 1})
    await isolate_b3(brokers)
    for key in ("b", "c", "dropped", "renewed"):
        await subscriber.subscribe({key: 1})
    publisher = await restart_b3(brokers, subscriber)
    await subscriber.unsubscribe({"dropped": 1})
    await subscriber.unsubscribe({"renewed": 1})
    for keys in ("a b", "b c", "dropped", "renewed", "new"):
        await publisher.publish(dict.fromkeys(keys.split(), 1), keys)
    await publisher.flush()
    await subscriber.subscribe({"renewed": 1})
    await subscriber.subscribe({"new": 1})
    await subscriber.migrate(home)
    assert sorted(await received(subscriber, publisher)) == ["a b", "b c"]


@in_event_loop
async def test_overflow_is_reported_once_for_several_restored_filters(brokers, monkeypatch):
    brokers.start()
    subscriber = await brokers.client("b3", {"a": 1})
    await isolate_b3(brokers)
    await subscriber.subscribe({})
    await subscriber.subscribe({"b": 1})
    publisher = await restart_b3(brokers, subscriber)
    monkeypatch.setattr(backlog, "MAX_QUEUED_EVENTS", 5)
    await publish(publisher, range(12))
    monkeypatch.setattr(backlog, "MAX_QUEUED_EVENTS", 50)
    await subscriber.resume()
    with pytest.raises(EventsLost, match="7 events"):
        await subscriber.receive()
    assert await received(subscriber, publisher) == [7, 8, 9, 10, 11]
