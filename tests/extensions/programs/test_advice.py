"""The lines that a diagnosis offers work, and leave what the properties are about."""

import asyncio
import itertools
import time
import zlib
from xml.parsers import expat

import pytest

from roamcheck import Network, Program, check
from roamcheck.checker.engines import reference
from roamcheck.programs.diagnosis import early_note
from support.tables import sample


def with_line(kind, line):
    """Return the class as if the line had been pasted into it."""
    body = {}
    exec(line, {}, body)
    return type(kind.__name__, (kind,), body)


# ---- objects that cannot be read -----------------------------------------------------------------

SENSORS = 4


class Collector(Program, asyncio.DatagramProtocol):
    overlaps = 0

    def __init__(self):
        self.heard = [False] * SENSORS

    def datagram_received(self, data, address):
        self.heard[data[0]] = True

    async def main(self):
        await asyncio.get_running_loop().create_datagram_endpoint(lambda: self, ("0.0.0.0", 9))


class WithParser(Collector):
    def __init__(self):
        super().__init__()
        self.parser = expat.ParserCreate()


class Codec:
    def __init__(self):
        self._streams = [zlib.compressobj()]


class WithSeveral(WithParser):
    ignore = ("log",)
    log = None

    def datagram_received(self, data, address):
        super().datagram_received(data, address)
        self.codec = Codec()


class WithMethod(Collector):
    def __init__(self):
        super().__init__()
        self.feed = expat.ParserCreate().Parse


class WithVariable(Collector):
    async def main(self):
        parser = expat.ParserCreate()
        await super().main()
        await asyncio.Event().wait()
        parser.Parse("")


class Sensor(Program):
    overlaps = 0

    async def main(self):
        loop = asyncio.get_running_loop()
        transport, _ = await loop.create_datagram_endpoint(asyncio.DatagramProtocol, None, ("c", 9))
        transport.sendto(bytes([int(self.name[1])]))
        transport.close()


def sensors(collector, max_states=20):
    nodes = {"c": collector(), **{f"s{n}": Sensor() for n in range(SENSORS)}}
    return check(Network(nodes), max_states=max_states).stats


@pytest.mark.parametrize(
    ("kind", "holder", "ignored"),
    [
        (WithParser, "attribute parser of c", {"parser"}),
        (WithSeveral, "attribute parser of c", {"log", "parser", "_streams"}),
        (WithMethod, "attribute feed of c", {"feed"}),
    ],
)
def test_the_holder_of_an_unreadable_object_is_named_with_its_cure(kind, holder, ignored):
    why, _, line = sensors(kind).diagnosis.advice
    assert f"the {holder} holds a pyexpat.xmlparser" in why
    cured = with_line(kind, line.strip())
    assert set(cured.ignore) == ignored
    assert sensors(cured).states == 2**SENSORS


def test_a_running_search_names_the_holder_early(monkeypatch, caplog):
    # The first look comes before there is any evidence.
    calls = itertools.count()
    monkeypatch.setattr(early_note, "monotonic", lambda: next(calls))
    monkeypatch.setattr(early_note, "SECONDS_BEFORE_NOTE", 1)
    monkeypatch.setattr(reference, "PROGRESS_INTERVAL", 0)
    assert sensors(WithParser, max_states=100).complete
    assert 'ignore = ("parser",)' in caplog.text


def test_no_line_is_offered_for_a_variable():
    why, advice = sensors(WithVariable).diagnosis.advice
    assert "the variable parser of main() in c holds" in why
    assert "keep it only in an attribute" in advice


# ---- timers that a property depends on -----------------------------------------------------------


class Lease:
    def __init__(self):
        self._until = 0.0
        self.round = 0

    @property
    def is_held(self):
        return time.monotonic() < self._until

    def is_current(self, number):
        return number == self.round

    async def renew(self):
        while True:
            await asyncio.sleep(1)
            self.extend()

    def extend(self):
        self.round += 1
        self._until = time.monotonic() + 5


class Leasing(Program):
    overlaps = 0

    def __init__(self):
        self.lease = Lease()

    async def main(self):
        await self.lease.renew()


class Ticking(Program):
    """Its ticks elect it once, and after that only count."""

    overlaps = 0
    role = "follower"
    name_of_cluster = "test"

    async def main(self):
        ticks = 0
        while True:
            await asyncio.sleep(1)
            ticks += 1
            self.tick_at(ticks)

    def tick_at(self, ticks):
        if ticks == 7:
            self.role = "leader"


class Monitoring(Program):
    """It would suspect its peer only after a fault."""

    overlaps = 0

    def __init__(self):
        self.suspected = []
        self.is_silent = False

    async def main(self):
        rounds = 0
        while True:
            await asyncio.sleep(1)
            rounds += 1
            if self.is_silent:
                self.suspected.append(rounds)


class Reporting(Ticking):
    def tick_at(self, ticks):
        if ticks == 7:
            self.transport.sendto(b"leader")

    async def main(self):
        loop = asyncio.get_running_loop()
        self.transport, _ = await loop.create_datagram_endpoint(
            asyncio.DatagramProtocol, remote_addr=("b", 9)
        )
        await super().main()


class Registry(Collector):
    leader = None

    def datagram_received(self, data, address):
        self.leader = data


def timers(kind, holds, max_states=10):
    nodes = {"a": kind(), "b": Registry() if issubclass(kind, Reporting) else kind()}
    return check(Network(nodes, always=[holds]), max_states=max_states)


@pytest.mark.parametrize(
    ("kind", "holds", "line"),
    sample(
        [
            (Leasing, lambda a: a.lease.is_held in (True, False), "clock_limit = 6"),
            (Ticking, lambda a: a.role != "king", "clock_limit = 7"),
            (Monitoring, lambda a: not a.suspected, "clock_limit = 3"),
            (Reporting, lambda b: b.leader != b"king", "clock_limit = 7"),
        ],
        rows=1,
        seed=1,
    ),
)
def test_timers_that_a_property_depends_on_are_not_silenced(kind, holds, line):
    cycle = timers(kind, holds).stats.diagnosis.cycle
    assert cycle.fixes == (line,)
    assert "A property depends on the timers of" in cycle.advice
    assert timers(with_line(kind, line), holds, max_states=1_000).stats.complete


def test_the_proposed_limit_leaves_the_violation():
    def never_leads(a):
        return a.role != "leader"

    (line,) = timers(Ticking, never_leads).stats.diagnosis.cycle.fixes
    assert timers(with_line(Ticking, line), never_leads, max_states=1_000)["never_leads"].trace


def test_other_timers_may_be_silenced_by_one_line_for_the_class():
    def is_named(a):
        return a.name_of_cluster == "test"

    dormant, limit = timers(Ticking, is_named).stats.diagnosis.cycle.fixes
    assert limit == "clock_limit = 3"
    assert timers(with_line(Ticking, dormant), is_named).stats.complete


def test_the_proposed_limit_is_rounded_up_to_whole_seconds():
    class Counting(Program):
        overlaps = 0
        rounds = 0

        async def main(self):
            while True:
                await asyncio.sleep(0.5)
                self.rounds += 1

    cycle = check(Network({"a": Counting()}), max_states=5).stats.diagnosis.cycle
    assert "clock_limit = 2" in cycle.fixes
