"""Filters survive the healing of a partition."""

import json
from types import SimpleNamespace

import pytest

from roamcheck.server.broker import content, session
from roamcheck.server.broker.link import AcknowledgedLink
from roamcheck.spec.messages import Sub
from support.brokers import in_event_loop, take, until

A, B = {"a": 1}, {"b": 1}


def filters_at(brokers, name):
    return [json.loads(text) for text in brokers.services[name].router.state.filters("phone")]


def versions_of(brokers, name, monkeypatch):
    """Return a list that gets a broker's filters for the phone after each of its steps."""
    router, history = brokers.services[name].router, []
    apply = router.apply

    def recording(*arguments):
        apply(*arguments)
        history.append(filters_at(brokers, name))

    monkeypatch.setattr(router, "apply", recording)
    return history


@in_event_loop
async def test_one_sub_at_a_stranger_erases_no_other_filter(brokers, monkeypatch):
    brokers.start("b1", "b3")  # b2 would connect them
    phone = await brokers.client("b1", A, B, name="phone")
    history = versions_of(brokers, "b1", monkeypatch)
    send = AcknowledgedLink.send

    def lose_second_sub(self, message):
        if not (isinstance(message, Sub) and json.loads(message.filter) == B):
            send(self, message)

    with monkeypatch.context() as patch:
        patch.setattr(AcknowledgedLink, "send", lose_second_sub)
        await phone.migrate("b3")
    phone.disconnect()
    brokers.start("b2")
    sensor = await brokers.client("b1")
    states = [service.router for service in brokers.services.values()]
    await until(lambda: len({router.state.number("phone") for router in states}) == 1)
    assert history
    assert all(filters == [A, B] for filters in history)
    await sensor.publish(B, "kept")
    await sensor.flush()
    await phone.resume()
    assert await take(phone, 1) == ["kept"]


@pytest.mark.parametrize("is_successor", [False, True])
@in_event_loop
async def test_a_filter_that_is_taken_again_outlives_its_old_uns(brokers, is_successor):
    brokers.start()
    phone = await brokers.client("b1", A, name="phone")
    await brokers.stop("b2")
    await phone.unsubscribe(A)
    phone.disconnect()
    if is_successor:
        phone = await brokers.client("b3", A, name="phone")
    else:
        await phone.subscribe(A)
        await phone.migrate("b3")
    phone.disconnect()
    brokers.start("b2")
    sensor = await brokers.client("b1")
    states = [service.router for service in brokers.services.values()]
    await until(lambda: len({router.state.number("phone") for router in states}) == 1)
    assert filters_at(brokers, "b1") == [A]
    await sensor.publish(A, "kept")
    await sensor.flush()
    await phone.resume()
    assert await take(phone, 1) == ["kept"]


@in_event_loop
async def test_a_successor_whose_clock_is_behind_gets_its_filters(brokers, monkeypatch):
    """The protocol alone would ignore the successor's requests as late."""
    brokers.start("b1", "b3")  # b2 would connect them
    (await brokers.client("b1", A, name="phone")).disconnect()
    monkeypatch.setattr(session, "time", SimpleNamespace(time_ns=lambda: 10**9))
    successor = await brokers.client("b3", B, name="phone")
    first_link = brokers.services["b3"].links["phone"]
    brokers.start("b2")
    await until(lambda: filters_at(brokers, "b1") == [A, B])
    assert first_link.closed.is_set()
    await (await brokers.client("b1")).publish(B, "wanted")
    assert await take(successor, 1) == ["wanted"]


@in_event_loop
async def test_the_largest_list_of_filters_is_accepted(brokers, monkeypatch):
    monkeypatch.setattr("roamcheck.server.broker.service.MAX_CLIENT_LINE_BYTES", 1 << 20)
    brokers.start("b1")
    quotes = '"' * (content.MAX_FILTER_BYTES // 2 - 20)  # each is escaped twice on the wire
    filters = [{"a": f"{number}{quotes}"} for number in range(150)]
    await brokers.client("b1", *filters, name="phone")
    assert len(filters_at(brokers, "b1")) == len(filters)
    assert brokers.warnings == []
