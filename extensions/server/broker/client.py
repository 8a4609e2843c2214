"""The asyncio client with which an application publishes and subscribes at our brokers.

Its operations follow Salvador, Lafuente and Larrea's 2012 paper (PF12). A subscription is a filter
on an event's attributes. To learn whether all brokers have its filters, the client sends a probe,
and awaits their combined echo.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
import sys
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from itertools import count
from os import PathLike
from pathlib import Path
from typing import Any, Self

from roamcheck.nodes.errors import RoamcheckError, UsageError
from roamcheck.nodes.support.quoting import show
from roamcheck.server.peers_file import format_address
from roamcheck.server.secret import read_secret
from roamcheck.spec.algorithms import clients
from roamcheck.spec.filters import NAME, NAME_RULE
from roamcheck.spec.messages import Pub

from . import content
from .codec import Probe
from .content import MAX_FILTERS, RULES, Event
from .link import FRAME_MESSAGES, REDIAL_SECONDS, AcknowledgedLink
from .peers import read_peers
from .session import ClientSession

LOGGER = logging.getLogger(__name__)
PROBE_SECONDS = 0.02
GRACE_SECONDS = 1.0  # how long closing waits for a reconnection that it can do without


class BrokerError(RoamcheckError, ConnectionError):
    """A broker refused the client, or did not answer in time."""


class EventsLost(RoamcheckError):
    """Events for this client were lost. The client remains usable.

    `count` is the number that a full queue has dropped. It is 0 if the number is unknown, because
    a broker has lost data or was removed, or the client has expired.
    """

    def __init__(self, count: int) -> None:
        unknown = "events may be lost: a broker has lost data or left, or this client had expired"
        super().__init__(f"queue overflow: {count:,} events were dropped" if count else unknown)
        self.count = count


class Client:
    """A publisher and subscriber. `async with` connects it, and `async for` yields its events.

    Args:
        peers: The path of the peers file, which has the brokers' addresses.
        broker: The name of the broker to connect to.
        name: With a name, the filters and queued events outlast the process.
        secret_file: The path of the file with the brokers' secret.
        timeout: Every call except `receive` raises BrokerError after waiting this many seconds.
    """

    def __init__(
        self,
        peers: str | Path,
        broker: str,
        *,
        name: str | None = None,
        secret_file: str | Path | None = None,
        timeout: float | None = 60,
    ) -> None:
        for path in (peers,) if secret_file is None else (peers, secret_file):
            if not isinstance(path, str | PathLike):
                raise UsageError(f"expected the path of a file, got {type(path).__name__}")
        if timeout is not None and not (isinstance(timeout, int | float) and timeout > 0):
            raise UsageError(f"timeout: expected seconds above 0, or None, got {show(timeout)}")
        self._peers = read_peers(peers)
        self._secret = read_secret(secret_file)
        self._peers.address(broker)  # refuses an unknown broker
        if name is not None and not (isinstance(name, str) and NAME.fullmatch(name)):
            raise UsageError(f"{show(name)}: {NAME_RULE}")
        if name in self._peers.addresses:
            raise UsageError(f"{name} is the name of a broker; choose another for the client")
        self._id = secrets.token_hex(8)
        self._numbers = count()  # with `_id`, makes event IDs and probe tokens unique
        self.name = name or f"client-{self._id}"
        self.broker = broker
        self.timeout = timeout
        self._is_durable = name is not None
        self._is_closed = False
        self._error = ""  # why the broker refused this client
        self._session = ClientSession(self.name, self._is_durable)
        self._dialler: asyncio.Task[None] | None = None  # keeps redialling; None while offline
        self._attempt: AcknowledgedLink | None = None  # the latest link, even before its greeting
        self._dial_failure = ""  # why the latest socket could not be opened
        self._closing = asyncio.Lock()

    async def publish(self, attributes: Mapping[str, Any], payload: Any = None) -> None:
        """Send an event with bytes or JSON data. Waits only while the send buffer is full."""
        event = content.encode_event(self._next_id(), attributes, payload)
        if len(self._session.unsent) >= FRAME_MESSAGES:
            async with self._deadline("the send buffer is still full"):
                await self._until(lambda: len(self._session.unsent) < FRAME_MESSAGES)
        self._require_usable()
        self._session.send(Pub(event))

    async def flush(self) -> None:
        """Wait until a broker has stored every published event; it may not be delivered yet."""
        async with self._deadline("published events are unconfirmed"):
            await self._until(lambda: not self._session.has_unconfirmed_events())

    async def subscribe(self, content_filter: Mapping[str, Any]) -> None:
        """Add a filter. Unless disconnected, wait until every reachable broker applies it."""
        text = content.encode_filter(content_filter)
        state = self._session.state
        if self._session.disowned:
            self._session.disowned.discard(text)
        if text not in state.wants:
            if len(state.wants) >= MAX_FILTERS:
                raise UsageError(f"a client may have {MAX_FILTERS:,} filters")
            self._session.apply(clients.subscribe(state, text, RULES))
        await self._synchronize()

    async def unsubscribe(self, content_filter: Mapping[str, Any]) -> None:
        """Remove a filter. Unless disconnected, wait until every reachable broker has removed it.

        Events that were matched earlier still arrive.
        """
        text = content.encode_filter(content_filter)
        if self._session.disowned is not None:  # an earlier run may have had it
            self._session.disowned.add(text)
        elif text not in self._session.state.wants:
            raise UsageError(f"not subscribed to {text}")
        self._session.apply(clients.unsubscribe(self._session.state, text, RULES))
        await self._synchronize()

    async def receive(self) -> Event:
        """Wait for the next event; safe to cancel. Raises EventsLost in place of lost ones.

        For a client with a `name`, this call finishes the event that the same task took before.
        """
        session = self._session
        if session.hands:
            session.empty_hands()
        # An application that blocks between two events would never let the heartbeat run.
        while session.link and session.link.is_heartbeat_overdue:
            await asyncio.sleep(0)
        await self._until(lambda: session.inbox.events)
        event = content.decode_event(text := session.take())
        if content.is_loss_report(text):
            raise EventsLost(0 if event.id.startswith(content.UNCOUNTED) else event.payload)
        return event

    async def migrate(self, broker: str, replay: bool = True) -> None:
        """Drop the connection and attach to `broker`, which delivers the missed events.

        With `replay=False`, discard the missed events and any others that arrive during this call.
        """
        self._peers.address(broker)  # refuses an unknown broker
        if not isinstance(replay, bool):
            raise UsageError(f"replay: expected True or False, got {show(replay)}")
        self.disconnect()
        self.broker = broker
        self._error = ""
        self._is_closed = False
        dialler = self._dialler = asyncio.create_task(self._stay_connected())
        self._session.is_discarding = not replay
        self._session.is_leaving = False
        try:
            await self._synchronize()  # links are FIFO, so the missed events precede the echo
        finally:
            # Stop discarding events, unless a later `migrate` or `disconnect` has taken over.
            if self._dialler is dialler:
                self._session.is_discarding = False

    async def resume(self, replay: bool = True) -> None:
        """Attach to the most recent broker, as `migrate` does."""
        await self.migrate(self.broker, replay)

    def disconnect(self) -> None:
        """Drop the connection without notice, and stay offline until `resume` or `migrate`."""
        if self._dialler:
            self._dialler.cancel()
        if self._attempt:
            self._attempt.close()
        self._dialler = None
        self._attempt = None
        self._dial_failure = ""
        self._session.changed.set()

    async def wait_for_brokers(self) -> None:
        """Wait until all brokers are connected and apply this client's filters."""
        async with self._deadline("some brokers are unreachable"):
            # `_probe` counts the brokers with the current filters. `broker_count` is 0 until a
            # broker has greeted.
            while await self._probe() < max(1, self._session.broker_count):
                self._require_usable()
                await asyncio.sleep(PROBE_SECONDS)

    async def close(self) -> None:
        """Wait until a broker has all published events, and then disconnect.

        A client with a `name` leaves its unread events to the broker, and also the one in hand if
        an exception is being handled. A client without a name removes its filters. After a
        BrokerError, the unread events can still be read, and `close` can be called again.
        """
        self._session.empty_hands(is_closing=True, is_error=sys.exception() is not None)
        async with self._closing:
            try:
                # Offline, published events can only be handed over by reconnecting.
                if self._dialler is None and self._session.has_unconfirmed_events():
                    await self.resume()
                await self.flush()
                await (self._hand_over() if self._is_durable else self._unsubscribe_all())
            finally:
                if self._session.has_finished_offline:
                    problem = (
                        "closed without its broker; its successor may get finished events again"
                    )
                    LOGGER.warning("%s: %s", self.name, problem)
                self._is_closed = True
                self.disconnect()

    async def __aenter__(self) -> Self:
        try:
            await self.resume()
        except BaseException:
            self.disconnect()
            raise
        return self

    async def __aexit__(self, error_type: type | None, *_: object) -> None:
        """Close the client. After an exception, give up quickly if no broker is connected."""
        self._session.empty_hands(is_closing=True, is_error=error_type is not None)
        if error_type is None:
            await self.close()
            return
        # An error in `close` must not hide the original exception, and a broker that is down must
        # not delay Ctrl-C.
        session = self._session
        closing = asyncio.create_task(self.close())
        try:
            await asyncio.wait([closing], timeout=GRACE_SECONDS)
            while session.link and not closing.done():
                await asyncio.wait([closing], timeout=GRACE_SECONDS)
        finally:
            closing.cancel()
            await asyncio.gather(closing, return_exceptions=True)
            if session.has_unconfirmed_events():
                LOGGER.warning("%s: closed with published events unconfirmed", self.name)
            if self._is_durable and session.own_events():
                LOGGER.warning("%s: closed without requeueing its unread events", self.name)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Event:
        self._session.empty_hands()
        await self._until(lambda: self._session.inbox or self._is_closed)
        if not self._session.inbox:
            raise StopAsyncIteration
        return await self.receive()

    def _next_id(self) -> str:
        return f"{self._id}-{next(self._numbers)}"

    async def _stay_connected(self) -> None:
        """Reconnect to the broker after every disconnect, until the broker refuses this client."""
        address = self._peers.address(self.broker)
        while not self._error:
            link = self._attempt = AcknowledgedLink(self._session, self.broker)
            members = self._session.greeting(self.broker)
            await link.dial(address, self._secret, hello=self.name, session=self._id, **members)
            self._dial_failure = link.dial_failure
            await link.closed.wait()
            self._error = link.error
            if self._error:  # the client that has taken the name gets them
                self._session.drop_borrowed()
            self._session.changed.set()
            await asyncio.sleep(REDIAL_SECONDS)

    async def _unsubscribe_all(self) -> None:
        """If connected, remove all filters, and wait until the reachable brokers know."""
        session = self._session
        if session.link and session.state.wants:
            for text in session.state.wants:
                session.apply(clients.unsubscribe(session.state, text, RULES))
            async with self._deadline("the filters were not removed"):
                await self._probe()

    async def _hand_over(self) -> None:
        """Leave the unread events, and no others, to the next client with this name."""
        session = self._session
        # If the broker does not learn what is finished, the successor merely gets repeats.
        with suppress(BrokerError, TimeoutError):
            if session.has_finished_offline and not self._error:
                await asyncio.wait_for(self.resume(), GRACE_SECONDS)
        if (link := session.link) and session.is_borrowing:
            link.send_ack()
            link.send(Probe(session.state.me, self._next_id()))  # only to have it acknowledged
            with suppress(BrokerError, TimeoutError):
                await asyncio.wait_for(self._until(lambda: not link.undelivered()), self.timeout)
            if session.taken and (link.closed.is_set() or link.undelivered()):
                session.has_finished_offline = True  # the broker was down, but that was not known
        if session.own_events():
            await self._requeue()
        session.drop_borrowed()

    async def _requeue(self) -> None:
        """Send back the unread events that no broker keeps, since an older one has sent them."""
        session = self._session
        if self._error:
            raise BrokerError(f"{self.broker}: unread events were not requeued: {self._error}")
        if self._dialler is None:
            await self.resume()
        async with self._deadline("unread events were not requeued"):
            # First wait until all sent messages are acknowledged. Later this client stops
            # acknowledging, and the broker may then withhold its own acknowledgements.
            await self._until(lambda: session.link and not session.link.undelivered())
            link = session.link
            assert link is not None
            with session.requeueing(link):
                await self._until(lambda: not (link.unsent or link.line.unacknowledged))
                if link.closed.is_set():
                    raise BrokerError(f"{self.broker}: disconnected while requeueing unread events")

    async def _synchronize(self) -> None:
        """Wait until every reachable broker has this client's filters, or the client is offline."""
        self._require_usable()
        async with self._deadline("no answer"):
            while self._dialler and not await self._probe():
                await asyncio.sleep(PROBE_SECONDS)

    async def _probe(self) -> int:
        """Ask every reachable broker which version of this client's filters it has.

        Return the number of those brokers if all are up to date, else 0. The current version is
        `state.sent`.
        """
        session = self._session
        token = self._next_id()
        await self._until(lambda: session.link or not self._dialler)
        link = session.link
        sent = session.state.sent
        # `disconnect` was called, so no broker is reachable.
        if link is None:
            return 0
        # The session replaces this empty tuple when the echo arrives.
        session.echoes[token] = ()
        link.send(Probe(session.state.me, token))
        try:
            await self._until(lambda: session.echoes[token] or session.link is not link)
        finally:
            versions = session.echoes.pop(token)
        brokers_agree = len(set(versions)) == 1
        filters_unchanged = sent == session.state.sent
        return len(versions) if brokers_agree and filters_unchanged else 0

    async def _until(self, condition: Callable[[], object]) -> None:
        """Wait for `condition`. Raises BrokerError if the client is refused or closed first."""
        while not condition():
            self._require_usable()
            self._session.changed.clear()
            await self._session.changed.wait()

    def _require_usable(self) -> None:
        if self._error or self._is_closed:
            raise BrokerError(f"{self.broker}: {self._error or 'the client is closed'}")

    @asynccontextmanager
    async def _deadline(self, problem: str) -> AsyncIterator[None]:
        """Limit a block to `timeout` seconds, then raise a BrokerError that names `problem`."""
        try:
            async with asyncio.timeout(self.timeout):
                yield
        except TimeoutError:
            address = format_address(self._peers.address(self.broker))
            message = f"{self.broker} at {address}: {problem} after {self.timeout} s"
            hint = self._dial_failure if self._dialler else "call resume() to reconnect"
            raise BrokerError(f"{message}; {hint}" if hint else message) from None
