"""Keep a broker's filters and undelivered events in SQLite, so that they survive any stop.

The file always describes the broker as it would be if all its links had just gone down: no
subscriber has a next hop, and every event that was queued or unacknowledged is back in a queue. So
a restart is the durable crash of the model, and the file need not say where an event waits.

Peers notice lost data by two facts. The `identity` is drawn for each new file. A `mark` names the
last commit that added anything: it has the identity, a name for the broker's run, and the number of
the commit in that run. A peer that has seen a mark which the file lacks proves that the file is an
old copy. One counter would not do, since a restored broker may catch up before it meets a peer.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterable, Iterator
from pathlib import Path

from roamcheck.spec.messages import LOST, Entry, EventId, Timestamp
from roamcheck.spec.repaired.state import ArrowBroker

from .content import is_loss_report, validate_event
from .data_file import DAMAGED, SET_FACT, DataFile, Statement

SMALL_COMMIT = 128  # the deletion of so many events fits into the reserved journal
COPY_BYTES = 256  # roughly the memory that an event takes for each subscriber, beside its text


class Store(DataFile):
    """A broker's data, and the changes that await the next commit.

    Its `facts` have the number of each run's last commit as `run NAME`, and each neighbour's
    identity and mark as `peer NAME` and `mark NAME`. For a broker that has left the peers file,
    `removed NAME` says whether its events were `taken` over or reported as `lost`.
    """

    stored: ArrowBroker  # has the filters of the file; set by `with_filters`

    def __init__(self, folder: Path, broker: str) -> None:
        super().__init__(folder, broker)
        self.owed: dict[EventId, list[str]] = {}  # a subscriber is listed for each copy
        self.size = 0  # of `owed`, in bytes
        self.rows: dict[EventId, int] = {}  # the events that the file has
        self.last_row = 0
        self.changed: dict[EventId, None] = {}
        self.unstored = set[EventId]()  # those of them with a copy that the file lacks
        self.new_facts: dict[str, str] = {}
        self.run = secrets.token_hex(8)

    @property
    def is_behind(self) -> bool:
        """Whether a crash would now lose an event."""
        return bool(self.unstored) or self.is_deleted

    def with_filters(self, state: ArrowBroker) -> ArrowBroker:
        """Return a new broker's `state` with the stored subscribers, none of which has a route."""
        rows = self.db.execute("SELECT * FROM subscribers ORDER BY name").fetchall()
        routing = sorted(Entry(f, LOST, name) for name, _, text in rows for f in json.loads(text))
        versions = tuple((name, Timestamp(version, 1)) for name, version, _ in rows)
        self.stored = state.settled(tuple(routing), versions, {row[0]: LOST for row in rows})
        return self.stored

    def load_events(self) -> Iterator[tuple[EventId, list[str]]]:
        """Yield each stored event with its subscribers, by `rank`. Raises ValueError."""
        for row, event, names in self.db.execute("SELECT * FROM events NATURAL JOIN owed"):
            try:
                validate_event(event)  # or the next hop would refuse the link for ever
            except ValueError:
                raise ValueError(DAMAGED) from None
            self.rows[event] = row
            self.last_row = max(self.last_row, row)
            self.hold(event, names.split())
        self.changed.clear()
        self.unstored.clear()
        for event in sorted(self.rows, key=self.rank):
            yield event, self.owed[event]

    def rank(self, event: EventId) -> tuple[bool, int]:
        """Return the key that sorts loss reports first, and then events by age."""
        return not is_loss_report(event), self.rows.get(event, self.last_row + 1)

    def hold(self, event: EventId, subscribers: Iterable[str]) -> None:
        """Record that the broker has taken on a copy of `event` for each of the subscribers."""
        for subscriber in subscribers:
            owed = self.owed.setdefault(event, [])
            self.size += COPY_BYTES + (0 if owed else len(event))
            owed.append(subscriber)
            self.unstored.add(event)
            self.changed[event] = None

    def release(self, event: EventId, subscribers: Iterable[str]) -> None:
        """Undo `hold`, since the next hop has acknowledged the copies, or they were dropped."""
        owed = self.owed[event]
        for subscriber in subscribers:
            owed.remove(subscriber)
            self.size -= COPY_BYTES
        if not owed:
            del self.owed[event]
            self.unstored.discard(event)
            self.size -= len(event)
        self.changed[event] = None

    def set_fact(self, name: str, value: str) -> None:
        if value != self.facts.get(name):
            self.facts[name] = self.new_facts[name] = value

    def neighbours(self) -> list[str]:
        """Return the brokers that have ever had a link to this one."""
        return [fact.removeprefix("peer ") for fact in self.facts if fact.startswith("peer ")]

    def is_new_identity(self, neighbour: str, identity: str) -> bool:
        """Remember which data a neighbour has, and return whether it had other data before."""
        former = self.facts.get(f"peer {neighbour}")
        self.set_fact(f"peer {neighbour}", identity)
        return bool(former) and former != identity

    def lacks(self, mark: str) -> bool:
        """Return whether this data once had the commit `mark`, and has lost it."""
        match mark.split():
            case [identity, run, number] if identity == self.facts["identity"]:
                return int(self.facts.get(f"run {run}", 0)) < int(number)
        return False

    def has_filters(self, state: ArrowBroker) -> bool:
        """Return whether the file has the filters of `state`. Each change gives a new version."""
        return state.timestamps is self.stored.timestamps

    def commit(self, state: ArrowBroker, grows: bool = True) -> None:
        """Write all changes in one transaction. Raises as `write` does, and then keeps them.

        Unless `grows`, write only what may fit on a full disk: the filters, and a few changes that
        add no event. Loss reports come first, so that no event is dropped without one.
        """
        due = [*self.changed]
        if not grows:
            stored = (event for event in due if event in self.rows)
            due = [*dict.fromkeys([*filter(is_loss_report, due), *stored])][:SMALL_COMMIT]
        if not (due or self.new_facts or self.is_deleted) and self.has_filters(state):
            return
        gone = [event for event in due if event in self.rows and event not in self.owed]
        kept = [event for event in due if event in self.owed]
        new = (event for event in kept if event not in self.rows)
        added = {event: row for row, event in enumerate(new, self.last_row + 1)}
        owed = [(added.get(e) or self.rows[e], " ".join(self.owed[e])) for e in kept]
        facts = self.new_facts | (self.next_mark() if added or not self.has_filters(state) else {})
        deleted = [(self.rows[event],) for event in gone]
        statements: list[Statement] = [
            ("DELETE FROM events WHERE id = ?", deleted),
            ("DELETE FROM owed WHERE id = ?", deleted),
            ("INSERT INTO events (event, id) VALUES (?, ?)", added.items()),
            ("REPLACE INTO owed VALUES (?, ?)", owed),
            (SET_FACT, facts.items()),
            *(() if self.has_filters(state) else self.filter_changes(state)),
        ]
        self.write(statements, sum(map(len, added)) + sum(len(names) for _, names in owed))
        for event in gone:
            del self.rows[event]
        self.rows |= added
        self.last_row += len(added)
        for event in due:
            del self.changed[event]
        self.unstored.difference_update(due)
        self.facts |= facts
        self.new_facts, self.stored = {}, state

    def next_mark(self) -> dict[str, str]:
        """Return the facts that record one more commit in this run."""
        number = str(int(self.facts.get(f"run {self.run}", 0)) + 1)
        return {f"run {self.run}": number, "mark": f"{self.facts['identity']} {self.run} {number}"}

    def filter_changes(self, state: ArrowBroker) -> Iterator[Statement]:
        before, after = {*self.stored.timestamps}, {*state.timestamps}
        yield "DELETE FROM subscribers WHERE name = ?", [(s,) for s, _ in sorted(before - after)]
        rows = [(s, stamp.t, json.dumps(state.filters(s))) for s, stamp in sorted(after - before)]
        yield "INSERT INTO subscribers VALUES (?, ?, ?)", rows
