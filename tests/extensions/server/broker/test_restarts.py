"""What a broker has acknowledged survives its restart, and the loss of its data is reported."""

import asyncio
import os
import sqlite3
import stat
from contextlib import closing
from itertools import product
from unittest.mock import Mock

import pytest

from roamcheck import UsageError
from roamcheck.server.broker import EventsLost
from roamcheck.server.broker.store import Store
from support.brokers import NAMES, in_event_loop, publish, take, until
from support.commands import roamcheck
from support.tables import sample

CRASHES = ("b1", "b2", "b3", "b1 b2", "b1 b3", "b2 b3", "b1 b2 b3")


async def stop(brokers, *names):
    """Stop brokers, and wait until their clients have noticed."""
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


@pytest.mark.parametrize(
    ("source", "home", "crashed"), sample(list(product(NAMES, NAMES, CRASHES)), rows=25)
)
@in_event_loop
async def test_queues_and_filters_survive(brokers, source, home, crashed):
    brokers.start()
    subscriber = await brokers.client(home, {"a": 1}, {"b": 1})
    publisher = await brokers.client(source)
    subscriber.disconnect()
    await publisher.publish({"a": 1}, 0)
    await publisher.flush()
    await stop(brokers, *crashed.split())
    for number, attributes in enumerate([{"b": 1}, {"c": 1}, {"a": 1, "b": 1}], 1):
        await publisher.publish(attributes, number)
    if source in crashed:  # it cannot learn the filters from its neighbours
        brokers.start(source)
    await publisher.flush()
    for name in sorted(set(NAMES) - set(brokers.tasks)):
        brokers.start(name)
    await subscriber.resume()
    assert sorted(await received(subscriber, publisher)) == [0, 1, 3]


@in_event_loop
async def test_a_restart_repeats_no_event_that_one_of_two_subscribers_has_had(brokers):
    brokers.start("b1")
    await (await brokers.client("b1", {}, name="away")).close()
    present = await brokers.client("b1", {}, name="present")
    await publish(present, [0])
    await take(present, 1)
    await present.subscribe({})  # its probe follows the acknowledgement
    await present.close()
    await stop(brokers, "b1")
    brokers.start("b1")
    await publish(await brokers.client("b1"), [1])
    assert await take(await brokers.client("b1", name="present"), 1) == [1]
    assert await take(await brokers.client("b1", name="away"), 2) == [0, 1]


@pytest.mark.parametrize("broker", ["b1", "b3"])
@pytest.mark.parametrize("early", [(), ({"a": 1},)], ids=["none", "one"])
@in_event_loop
async def test_a_named_client_misses_nothing_before_it_subscribes_again(brokers, broker, early):
    brokers.start()
    publisher = await brokers.client("b2")
    await (await brokers.client("b3", {"a": 1}, {"b": 1}, name="w")).close()
    again = await brokers.client(broker, *early, name="w")
    await publisher.publish({"b": 1}, "between")
    await publisher.flush()
    await again.subscribe({"b": 1})
    assert await received(again, publisher) == ["between"]


@pytest.mark.parametrize("is_connected", [False, True])
@in_event_loop
async def test_a_named_client_can_drop_the_filter_of_an_earlier_run(brokers, is_connected):
    brokers.start()
    publisher = await brokers.client("b2")
    await (await brokers.client("b3", {"a": 1}, {"b": 1}, name="w")).close()
    again = type(publisher)(brokers.path, "b1", name="w")
    brokers.clients.append(again)
    if is_connected:
        await again.resume()
    await again.unsubscribe({"b": 1})
    await again.resume()
    await publisher.publish({"b": 1}, "unwanted")
    assert await received(again, publisher) == []


@pytest.mark.parametrize("wiped", CRASHES)
@in_event_loop
async def test_deleted_data_is_reported_and_the_filters_come_back(brokers, wiped):
    brokers.start()
    subscriber = await brokers.client("b3", {"a": 1})
    subscriber.disconnect()
    await stop(brokers, *wiped.split())
    for name in wiped.split():
        brokers.delete_data(name)
    brokers.start(*wiped.split())
    publisher = await brokers.client("b1")
    await subscriber.resume()
    await subscriber.wait_for_brokers()
    await publisher.publish({"a": 1}, "end")
    reports = []
    while len(reports) <= len(wiped.split()):
        try:
            assert await take(subscriber, 1) == ["end"]
            break
        except EventsLost as lost:
            reports.append(lost.count)
    assert reports in ([0], [0] * len(wiped.split()))


@pytest.mark.parametrize("witness", ["parent", "child", "client"])
@pytest.mark.parametrize("later_commits", [0, 10])
@in_event_loop
async def test_a_restored_backup_is_reported(brokers, witness, later_commits):
    names = {"parent": ["b1"], "child": ["b3"], "client": []}[witness]
    path = brokers.path.with_suffix(".data") / "b2.sqlite"
    brokers.start("b2", *names)
    await (await brokers.client("b2", {}, name="w")).close()
    await until(lambda: len(brokers.services["b2"].links_to_brokers()) == len(names))
    brokers.pass_seconds(1)
    backup = path.read_bytes()
    publisher = await brokers.client("b2")
    await publish(publisher, ["lost"])
    publisher.disconnect()
    await stop(brokers, "b2", *names)
    path.write_bytes(backup)
    brokers.start("b2")
    stranger = await brokers.client("b2")
    for number in range(later_commits):
        await publish(stranger, [number])
    if names:
        brokers.start(*names)
    else:
        await publisher.resume()
    successor = await brokers.client("b2", name="w")
    with pytest.raises(EventsLost, match="has lost data"):
        await take(successor, later_commits + 1)


@pytest.mark.parametrize("last", ["b1", "b2"])
@pytest.mark.parametrize("way", ["retired", "files moved late", "listed again"])
@in_event_loop
async def test_a_removed_broker_is_taken_over_or_reported_once(brokers, last, way):
    brokers.start()
    for name in "vw":
        await (await brokers.client("b3", {"a": 1}, name=name)).close()
    await (publisher := await brokers.client("b3")).publish({"a": 1}, "flushed")
    await publisher.close()
    await stop(brokers, *NAMES)
    before, kept = brokers.path.read_text(), NAMES[: NAMES.index(last) + 1]
    brokers.path.write_text("\n".join(before.splitlines()[: len(kept)]))
    file = brokers.services["b3"].store.path
    away = file if way == "retired" else file.move_into(brokers.path.parent)
    for _ in range(2):
        brokers.start(*kept)
        await (await brokers.client(last)).close()
        await stop(brokers, *kept)
    away.rename(file)
    if way == "listed again":
        brokers.path.write_text(before)
    brokers.start(*(NAMES if way == "listed again" else kept))
    for name in "vw":
        subscriber = await brokers.client("b1", name=name)
        await subscriber.wait_for_brokers()
        news = await asyncio.gather(
            *[take(subscriber, 1) for _ in subscriber._session.inbox.events], return_exceptions=True
        )
        assert ["flushed"] in news
        assert sum(isinstance(each, EventsLost) for each in news) == len(news) - 1 == (away != file)


@in_event_loop
async def test_data_that_was_only_copied_is_not_reported(brokers):
    brokers.start()
    subscriber, publisher = await brokers.client("b2", {"a": 1}), await brokers.client("b3")
    for _ in range(3):
        assert await received(subscriber, publisher) == []
        await stop(brokers, "b2")
        path = brokers.services["b2"].store.path
        data = path.read_bytes()
        brokers.delete_data("b2")
        path.write_bytes(data)
        brokers.start("b2")
    assert not [line for line in brokers.warnings if "lost" in line]


@pytest.mark.parametrize("restarted", ["b1", "b2"])
@in_event_loop
async def test_a_shared_event_crosses_a_link_once_after_a_restart(brokers, restarted):
    brokers.start("b1", "b2")
    await until(lambda: "b2" in brokers.services["b1"].links)
    other = "b1" if restarted == "b2" else "b2"
    for name in "uvw":
        await (await brokers.client(other, {}, name=name)).close()
    readers = [await brokers.client(other, {}) for _ in range(3)]
    publisher = await brokers.client(restarted)
    await stop(brokers, other)
    await publish(publisher, range(5))
    await stop(brokers, restarted)
    brokers.start(other)
    await until(lambda: all(reader._session.link for reader in readers))
    arrivals = brokers.services[other].on_event = Mock(wraps=brokers.services[other].on_event)
    brokers.start(restarted)
    for reader in readers:
        assert await take(reader, 5) == [*range(5)]
    assert arrivals.call_count == 5


def test_only_the_owner_can_read_the_data(tmp_path):
    with closing(Store(tmp_path / "data", "b1").db):
        paths = [tmp_path / "data", *(tmp_path / "data").iterdir()]
        assert {stat.S_IMODE(path.stat().st_mode) & 0o077 for path in paths} == {0}


def edited(statement):
    def edit(path):
        with closing(sqlite3.connect(path)) as db, db:
            db.execute(statement)

    return edit


@pytest.mark.parametrize(
    ("edit", "error"),
    [
        (edited("UPDATE facts SET value = 'b2' WHERE name = 'broker'"), "belongs to b2"),
        (edited("UPDATE facts SET value = value || '9' WHERE name = 'format'"), "newer version"),
        (edited("DROP TABLE facts"), "another program's file"),
        (lambda path: path.write_text("my notes\n" * 100), "not a database"),
        (lambda path: os.truncate(path, path.stat().st_size - 1_000), "cut short"),
        (lambda path: os.truncate(path, 10 * 4_096), "cut short"),
        (lambda path: os.truncate(path, 0), "cut short"),
    ],
    ids=["another broker's", "newer", "foreign", "text", "cut in a page", "cut", "emptied"],
)
def test_serve_refuses_a_file_that_is_not_its_own_and_leaves_it_alone(brokers, edit, error):
    store = Store(brokers.path.with_name("elsewhere"), "b1")
    store.db.close()
    edit(store.path)
    before = store.path.read_bytes()
    options = "--peers", brokers.path, "--data", store.path.parent
    done = roamcheck("serve", "mft-pubsub-r", "b1", *options)
    (line,) = done.stderr.splitlines()
    assert (done.returncode, error in line, store.path.read_bytes()) == (2, True, before)


def test_a_damaged_event_is_refused_before_it_can_break_a_link(brokers):
    store = Store(brokers.path.with_suffix(".data"), "b1")
    store.db.executescript(
        "INSERT INTO events VALUES (1, '[\"e'); INSERT INTO owed VALUES (1, 's')"
    )
    store.db.close()
    with pytest.raises(UsageError, match="damaged"):
        brokers.start("b1")


def test_a_second_broker_and_an_unusable_folder_are_refused(tmp_path):
    store = Store(tmp_path, "b1")
    with closing(store.db), pytest.raises(UsageError, match="another process is using it"):
        Store(tmp_path, "b1")
    with pytest.raises(UsageError, match="cannot hold the data of b1"):
        Store(store.path / "data", "b1")
