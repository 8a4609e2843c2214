"""A broker whose disk is full or gone acknowledges no event, and goes on delivering."""

import asyncio
import os
import shutil
import sqlite3
from contextlib import closing, suppress
from unittest.mock import Mock

import pytest

from roamcheck.server.broker import BrokerError, link
from roamcheck.server.broker.data_file import JOURNAL_BYTES, PAGE_BYTES, RESERVED_PAGES
from roamcheck.server.broker.store import Store
from roamcheck.spec.repaired.state import ArrowBroker
from support.brokers import in_event_loop, publish, take, until

RESERVED_BYTES = RESERVED_PAGES * PAGE_BYTES


def forbid_all_writes(service):
    """Act as a full file system that copies on write, where no reserve helps."""
    service.store.transact = Mock(side_effect=sqlite3.OperationalError("disk is full"))


@in_event_loop
async def test_a_full_disk_stops_acknowledgements_but_not_deliveries(brokers):
    brokers.start("b1")
    subscriber = await brokers.client("b1", {})
    subscriber.disconnect()
    publisher = await brokers.client("b1")
    service = brokers.services["b1"]
    service.store.db.execute(f"PRAGMA max_page_count = {2 * RESERVED_PAGES}")
    publishing = asyncio.create_task(publish(publisher, [[n, "x" * 200_000] for n in range(15)]))
    await until(lambda: service.disk_error)
    assert "disk is full; publishers wait" in brokers.warnings[0]
    assert not publishing.done()
    await subscriber.resume()
    assert [number for number, _ in await take(subscriber, 15)] == [*range(15)]
    await publishing
    await until(lambda: not service.store.rows)
    brokers.pass_seconds(1)
    assert service.store.path.stat().st_size == RESERVED_BYTES


@in_event_loop
async def test_a_named_client_gets_its_queue_although_nothing_can_be_written(brokers, monkeypatch):
    monkeypatch.setattr(link, "WINDOW", 2)
    monkeypatch.setattr(link, "FRAME_MESSAGES", 2)
    brokers.start()
    await (await brokers.client("b2", {}, name="w")).close()
    publisher = await brokers.client("b1")
    await publish(publisher, range(5))
    full = brokers.services["b2"]
    await until(lambda: len(full.store.rows) == 5)
    forbid_all_writes(full)
    publishing = asyncio.create_task(publish(publisher, range(5, 20)))
    await until(lambda: full.disk_error)
    brokers.pass_seconds(1)
    await brokers.client("b3")
    with pytest.raises(BrokerError, match="no answer"):  # its filter cannot be stored
        await brokers.client("b2", {"new": 1}, timeout=0.1)
    reader = await brokers.client("b3", name="w")
    assert sorted(await take(reader, 20)) == [*range(20)]
    assert full.disk_error
    await publishing


def test_the_reserves_take_commits_and_a_restart_when_the_log_cannot_grow(tmp_path):
    store = Store(tmp_path, "b1")
    state = store.with_filters(ArrowBroker.fresh("b1", (), (), (), None))
    transact = store.transact

    def without_space_for_the_log(statements):
        if store.journal_mode == "WAL":
            raise sqlite3.OperationalError("disk is full")
        transact(statements)

    store.transact = without_space_for_the_log
    for number in range(3):
        assert store.journal_mode == "WAL"
        store.hold(f"{number}{'x' * 100_000}", ["s"])
        store.commit(state)
        store.tidy()
    store.db.close()
    assert (store.path.stat().st_size, len(store.rows)) == (RESERVED_BYTES, 3)
    assert store.journal.stat().st_size == JOURNAL_BYTES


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


@in_event_loop
async def test_no_event_is_acknowledged_once_the_folder_is_deleted(brokers):
    brokers.start("b1")
    client = await brokers.client("b1", {})
    shutil.rmtree(brokers.path.with_suffix(".data"))
    client.timeout = 0.1
    with pytest.raises(BrokerError, match="unconfirmed"):
        await publish(client, [0])
    assert "has been deleted" in brokers.warnings[0]


def test_a_new_folder_and_each_commit_reach_the_drive(tmp_path, monkeypatch):
    synced = []
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append(os.fstat(descriptor).st_ino))
    store = Store(tmp_path / "a" / "b", "b1")
    with closing(store.db):
        assert store.count("fullfsync") == 1
    assert synced == [(tmp_path / "a").stat().st_ino, tmp_path.stat().st_ino]
