"""Programs whose verdicts depend on what their clocks remember."""

import asyncio
import json
import marshal
import math
import pickle
import sqlite3
import struct
import time
import zlib
from contextlib import suppress
from datetime import UTC, date, datetime
from decimal import Decimal
from time import monotonic, perf_counter_ns

from roamcheck import Network, Node, Program


class Base(Program):
    overlaps = 0

    def __init__(self, **settings):
        self.log = []
        vars(self).update(settings)


class Server(Base):
    async def main(self):
        await asyncio.start_server(self.serve, port=1)
        await self.background()

    async def background(self):
        pass

    async def serve(self, reader, writer):
        await self.on_call()
        writer.close()


class Caller(Base):
    async def main(self):
        _, writer = await asyncio.open_connection("server", 1)
        writer.close()


def network(server, client=Caller, **options):
    return Network({"server": server, "client": client()}, transport="tcp", **options)


def is_true(server):
    return True in server.log


def is_never_true(server):
    return True not in server.log


def is_false(server):
    return False in server.log


def is_called(server):
    return bool(server.log)


# ---- every way in which a reading can show its absolute value ------------------------------------


def guarded(function):
    try:
        return function()
    except Exception:
        return None


ABSOLUTE = {
    "int": lambda: int(time.time()),
    "modulo": lambda: monotonic() % 100,
    "nanoseconds": lambda: perf_counter_ns() // 1000,
    "hash": lambda: hash(time.time()),
    "str": lambda: str(time.time()),
    "format": lambda: f"{time.time():.1f}",
    "percent": lambda: "%f" % time.time(),  # noqa: UP031
    "pack": lambda: struct.pack("d", time.time()),
    "json": lambda: guarded(lambda: json.dumps(time.time())),
    "indented_json": lambda: guarded(lambda: json.dumps([time.time()], indent=1)),
    "decimal": lambda: str(Decimal(time.time())),
    "fmod": lambda: math.fmod(time.time(), 100),
    "hex": lambda: time.time().hex(),
    "unbound": lambda: float.hex(time.time()),
    "sum": lambda: sum([time.time(), time.time()]),
    "fromtimestamp": lambda: datetime.fromtimestamp(time.time(), UTC),
    "gmtime": lambda: tuple(time.gmtime(time.time())),
    "strftime": lambda: time.strftime("%S"),
    "now": lambda: datetime.now(),
    "today": lambda: (date.today(), datetime.today()),
}


class Stamper(Server):
    """Its states before the call are equal, apart from the absolute time."""

    async def background(self):
        while not self.log:
            await asyncio.sleep(1)

    async def on_call(self):
        self.log.append(struct.unpack("d", struct.pack("d", time.time()))[0] % 10 == 3)


class Once(Server):
    async def on_call(self):
        self.log.append(ABSOLUTE[self.use]())


def stamps():
    return network(Stamper(), always=[is_never_true])


def stamps_once(use, horizon=None, tick=None, clock_limit=None):
    once = Once(use=use, horizon=horizon, tick=tick, clock_limit=clock_limit)
    return network(once, eventually_always=[is_called])


# ---- every way in which code can tell a reading from a float -------------------------------------


def matches(value):
    match value:
        case float():
            return True
    return False


def suppressed(value):
    with suppress(Exception):
        return bool(marshal.dumps([value]))


def bound(value):
    with suppress(sqlite3.Error):
        return bool(DATABASE.execute("select ?", (value,)))


DATABASE = sqlite3.connect(":memory:", check_same_thread=False)
# Each is true for a float.
TESTS = {
    "decimal": lambda t: guarded(lambda: Decimal(t)) is not None,
    "unbound": lambda t: guarded(lambda: float.__add__(t, 1)) is not None,
    "marshal": suppressed,
    "sqlite": bound,
    "pickle": lambda t: len(pickle.dumps(t)) == len(pickle.dumps(0.5)),
    "is": lambda t: type(t) is float,
    "in": lambda t: type(t) in (int, float),
    "same": lambda t: type(t) is type(math.pi),
    "subclass": lambda t: issubclass(type(t), float),
    "name": lambda t: type(t).__name__ == "float",
    "table": lambda t: {float: True}.get(type(t), False),
    "mapped": lambda t: set(map(type, [t])) == {float},
    "class": lambda t: t.__class__ is float,
    "match": matches,
    "fallback": lambda t: json.dumps(t, default=lambda _: None) != "null",  # only the audit sees it
    "attribute": lambda t: not hasattr(t, "value") and not hasattr(t, "__index__"),
}


class Tester(Base):
    async def main(self):
        start = monotonic() if self.source in ("stored", "elapsed") else None
        await asyncio.sleep(1)
        if self.source == "fresh":
            value = time.time()
        elif self.source == "timer":
            value = asyncio.get_running_loop().call_later(1, int).when()
        else:
            value = start if self.source == "stored" else monotonic() - start
        self.log.append(TESTS[self.use](value))


def tells_apart(use, source="fresh"):
    nodes = {"server": Tester(use=use, source=source)}
    return Network(nodes, always=[is_never_true], harmless=["DATABASE"])


class InOneFrame(Base):
    async def main(self):
        try:
            Decimal(time.time())
            self.log.append(type(time.time()) is float)
        except TypeError:
            pass


def in_one_frame():
    return Network({"server": InOneFrame()}, always=[is_never_true])


class Sender(Base):
    async def main(self):
        self.note("monitor", TESTS["fallback"](time.time()))


def has_seen_no_float(monitor):
    return not monitor.seen


def only_sent():
    return Network({"sender": Sender(), "monitor": Monitor()}, always=[has_seen_no_float])


class Rounded(Base):
    async def main(self):
        while True:
            start = time.time()
            await asyncio.sleep(0.1)
            self.log = [time.time() - start < 0.1]


def rounded():
    return Network({"server": Rounded()}, always=[is_never_true])


class Unrelated(Base):
    async def main(self):
        while True:
            self.last = time.time()
            assert type(self.log) is list
            for fail in (lambda: int("x"), lambda: {}[0], lambda: json.loads("")):
                guarded(fail)
            with suppress(RuntimeError):
                raise RuntimeError
            await asyncio.sleep(1)


def unrelated():
    return Network({"server": Unrelated()}, always=[is_never_true])


# ---- old readings --------------------------------------------------------------------------------

# Each is true once `start` is three seconds old.
AGES = {
    "difference": lambda start: monotonic() - start >= 3,
    "deadline": lambda start: start + 3 <= monotonic(),
    "cutoff": lambda start: start <= monotonic() - 3,
    "remaining": lambda start: max(0, start + 3 - monotonic()) == 0,
    "scaled": lambda start: min(30, (monotonic() - start) * 10) == 30,
    "min": lambda start: min(start + 2.5, now := monotonic()) < now,
    "rounded": lambda start: math.ceil(monotonic() + 0.5) - 4 >= start,
}


class Ager(Server):
    async def background(self):
        self.start_time = monotonic()
        while self.is_periodic:
            await asyncio.sleep(1)

    async def on_call(self):
        self.log.append(AGES[self.use](self.start_time))


def ages(use, tick=None, horizon=None):
    server = Ager(use=use, tick=tick, horizon=horizon, is_periodic=tick is None)
    return network(server, sometimes=[is_true, is_false], eventually_always=[is_called])


def idles(tick=1):
    server = Ager(use="difference", tick=tick, is_periodic=False)
    return network(server, sometimes=[is_true], when_quiescent=[is_called], terminates=True)


class Unreadable(Base):
    async def main(self):
        self.parser = zlib.decompressobj()
        await asyncio.sleep(1)
        self.log.append(True)


def by_history():
    return Network({"server": Unreadable()}, latency=1, when_quiescent=[is_true])


class Distant(Ager):
    async def background(self):
        self.expiry = monotonic() + 3
        while True:
            await asyncio.sleep(1)

    async def on_call(self):
        self.log.append(self.expiry <= monotonic())


def distant():
    return network(Distant(horizon=2), sometimes=[is_true])


class Recorder(Ager):
    async def on_call(self):
        self.log.append(monotonic() - self.start_time)


def is_quick(server):
    return all(seconds < 3 for seconds in server.log)


def in_property():
    return network(Recorder(is_periodic=True), always=[is_quick])


class Throttled(Server):
    last = 0

    async def background(self):
        while True:
            if time.time() - self.last > 5 and self.last < math.inf:
                self.last = time.time()
            await asyncio.sleep(1)

    async def on_call(self):
        self.log.append(bool(self.last))


def throttled():
    return network(Throttled(), eventually_always=[is_true])


class Monitor(Node):
    seen = None

    def noted(self, word):
        self.seen = word


class Reporter(Base):
    async def main(self):
        start = time.time()
        await asyncio.sleep(0.1)
        self.note("monitor", (time.time(), time.time() - start))


def has_seen(monitor):
    return monitor.seen is not None and 0.1 < monitor.seen[1] < 0.101


def notes():
    return Network({"reporter": Reporter(), "monitor": Monitor()}, eventually_always=[has_seen])


# ---- timers --------------------------------------------------------------------------------------


class TwoTimers(Server):
    async def background(self):
        await asyncio.sleep(3)
        self.log.append("long")

    async def on_call(self):
        self.log.append("arrived")
        await asyncio.sleep(self.short)
        self.log.append("short")


def long_fires_between(server):
    return server.log == ["arrived", "long", "short"]


def timer_order(tick=None, horizon=None, short=2):
    server = TwoTimers(tick=tick, horizon=horizon, short=short)
    return network(server, sometimes=[long_fires_between])


class Echo(Server):
    async def serve(self, reader, writer):
        while data := await reader.read(1):
            writer.write(data)
        writer.close()


class Asker(Base):
    async def main(self):
        try:
            async with asyncio.timeout(1):
                reader, writer = await asyncio.open_connection("server", 1)
                writer.write(b"?")
                await reader.read(1)
        except TimeoutError:
            self.log.append("late")


def is_on_time(client):
    return "late" not in client.log


def asks(patient, overlaps=1, **options):
    nodes = {"server": Echo(overlaps=overlaps), "client": Asker(patient=patient, overlaps=overlaps)}
    return Network(nodes, transport="tcp", always=[is_on_time], **options)


def patience(patient, early=0):
    return asks(patient, early_timeouts=early)


def round_trips(latency):
    return asks(patient=False, latency=latency)


class Pinger(Base):
    async def main(self):
        reader, writer = await asyncio.open_connection("server", 1)
        if self.has_alarm:
            asyncio.get_running_loop().call_later(5, self.log.append, "alarm")
        while not self.log:
            writer.write(b"?")
            try:
                async with asyncio.timeout(1):
                    await reader.read(1)
            except TimeoutError:
                self.log.append("late")


def stops(client):
    return bool(client.log)


def pings(has_alarm):
    return network(Echo(), lambda: Pinger(has_alarm=has_alarm), eventually_always=[stops])


# ---- a lease -------------------------------------------------------------------------------------


class Granter(Base):
    """Grants a lease of 4 s, and regards it as free once its clock says that it has expired."""

    durable = ("expiry",)

    def __init__(self, **settings):
        super().__init__(**settings)
        self.expiry = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=1)

    async def serve(self, reader, writer):
        if await reader.read(1) and monotonic() >= self.expiry:
            self.expiry = monotonic() + 4
            writer.write(b"y")
        writer.close()


class Holder(Base):
    holds = False

    async def main(self):
        await asyncio.sleep(self.wait)
        try:
            reader, writer = await asyncio.open_connection("server", 1)
            writer.write(b"?")
            self.holds = bool(await reader.read(1))
        except OSError:
            return
        writer.close()
        if self.holds:
            await asyncio.sleep(self.use)
        self.holds = False


def exclusive(first, second):
    return not (first.holds and second.holds)


def lease(use, overlaps=0):
    """A grant takes up to 1 s, so the lease is safe if it is used for less than 3 s."""
    nodes = {
        "server": Granter(overlaps=overlaps),
        "first": Holder(wait=0, use=use, overlaps=overlaps),
        "second": Holder(wait=4, use=use),
    }
    return Network(nodes, transport="tcp", latency=1, always=[exclusive])


class Restarted(Base):
    durable = ("born",)

    def __init__(self):
        super().__init__(tick=1)
        self.born = monotonic()

    async def main(self):
        self.log.append(monotonic() - self.born >= 2)


def downtime():
    return Network({"server": Restarted()}, latency=1, crashes=1, sometimes=[is_true])
