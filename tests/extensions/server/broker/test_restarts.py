"""What a broker has acknowledged survives its restart, and the loss of its data is reported."""

import sqlite3
import stat
from contextlib import closing, suppress
from itertools import product

import pytest

from roamcheck import UsageError
from roamcheck.server.broker import BrokerError, EventsLost
from roamcheck.server.broker.store import Store
from roamcheck.spec.repaired.state import ArrowBroker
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


@in_event_loop
async def test_a_full_disk_stops_acknowledgements_but_not_deliveries(brokers):
    brokers.start("b1")
    subscriber = await brokers.client("b1", {})
    subscriber.disconnect()
    publisher = await brokers.client("b1", timeout=0.3)
    store = brokers.services["b1"].store
    store.db.execute("PRAGMA max_page_count = 100")
    stored = 0
    with pytest.raises(BrokerError, match="unconfirmed"):  # noqa: PT012
        while True:
            await publish(publisher, [[stored, "x" * 50_000]])
            stored += 1
    assert stored > 3
    assert "disk is full; nothing is acknowledged" in brokers.warnings[0]
    await subscriber.resume()
    assert [number for number, _ in await take(subscriber, stored + 1)] == [*range(stored + 1)]
    publisher.timeout = None
    await publisher.flush()
    brokers.pass_seconds(1)
    assert store.path.stat().st_size < 50_000


def test_a_queue_that_has_filled_the_disk_frees_it(tmp_path):
    """A limit on the size of files stands in for the disk."""
    resource = pytest.importorskip("resource")
    store = Store(tmp_path, "b1")
    state = store.with_filters(ArrowBroker.fresh("b1", (), (), (), None))
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (3_000_000, before[1]))
    try:
        with suppress(sqlite3.OperationalError):
            for number in range(100):
                store.hold(f"{number}{'x' * 100_000}", ["s"])
                store.commit(state)
        assert 20 < number < 99
        for event in [*store.owed][:-1]:
            store.release(event, ["s"])
            store.commit(state, grows=False)
        store.commit(state)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)
        store.db.close()
    assert len(store.rows) == 1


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
    ],
    ids=["another broker's", "newer", "foreign", "text"],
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


def test_a_second_broker_and_an_unusable_folder_are_refused(tmp_path):
    store = Store(tmp_path, "b1")
    with closing(store.db), pytest.raises(UsageError, match="another process is using it"):
        Store(tmp_path, "b1")
    with pytest.raises(UsageError, match="cannot hold the data of b1"):
        Store(store.path / "data", "b1")
