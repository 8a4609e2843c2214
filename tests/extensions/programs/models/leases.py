"""Leases of three seconds, and properties that read the clock."""

import asyncio
import calendar
import time
from datetime import UTC, datetime
from time import monotonic

from roamcheck import Network, Program

CLOCKS = {
    "time": lambda: time.time(),
    "alias": lambda: monotonic(),
    "reference": time.perf_counter,
    "nanoseconds": lambda: time.time_ns() / 1e9,
    "datetime": lambda: datetime.now(UTC).timestamp(),
    "bound": lambda now=datetime.now: now().timestamp(),
    "gmtime": lambda: calendar.timegm(time.gmtime()),
    "loop": lambda: asyncio.get_running_loop().time(),
}


class Lease:
    until = None

    def __init__(self, clock):
        self.clock = clock

    def is_held(self):
        return self.until is not None and CLOCKS[self.clock]() < self.until


class Peer(Program):
    overlaps = 0
    is_working = is_done = False

    def __init__(self, clock="time", wait=0, naps=(10,), tick=None):
        self.lease = Lease(clock)
        self.wait, self.naps, self.tick = wait, naps, tick

    def count_holders(self, net):
        return sum(node.lease.is_held() for node in net.nodes.values())

    async def main(self):
        await asyncio.sleep(self.wait)
        self.lease.until = CLOCKS[self.lease.clock]() + 3
        self.is_working = True
        for nap in self.naps:
            await asyncio.sleep(nap)
        self.is_working, self.is_done = False, True


class Skewed(Peer):
    stubs = {"time.time": lambda node: time.monotonic() + 100}  # noqa: RUF012


def expires(a):
    return not (a.is_done and a.lease.is_held())


def lasts(a):
    return not a.is_working or a.lease.is_held()


def avoids_a_second(a):
    return not 1 < time.time() - a.lease.until < 2


def is_held(a):
    return a.lease.is_held()


def is_free(a):
    return not a.lease.is_held()


def never_ends(before, after):
    return after.lease.is_held() or not before.lease.is_held()


def by_methods(a, b):
    return not (a.lease.is_held() and b.lease.is_held())


def by_body(a, b):
    now = time.time()
    return not (now < (a.lease.until or 0) and (b.lease.until or 0) - 1 > now - 1)


def by_net(net):
    return sum(node.lease.is_held() for node in net.nodes.values()) < 2


def by_net_in_a_method(a, net):
    return a.count_holders(net) < 2


def all_expire(net):
    return all(map(expires, net.nodes.values()))


def of_no_program(net):
    return time.time() > len(net.in_flight)


def of_another_clock(a):
    return time.clock_gettime(time.CLOCK_REALTIME) < a.lease.until


def one(clock="time", skewed=False):
    peer = (Skewed if skewed else Peer)(clock, naps=(2, 2, 2))
    return Network({"a": peer}, always=[expires, lasts], harmless=["time.perf_counter"])


def asleep(name="lasts", tick=0, clock="time"):
    return Network({"a": Peer(clock, tick=tick or None)}, always=[globals()[name]])


def kinds():
    return Network(
        {"a": Peer(naps=())},
        latency=1,
        every_step=[never_ends],
        sometimes=[is_free],
        eventually_always=[is_held],
        when_quiescent=[expires],
        leads_to=[(is_held, is_free)],
    )


def two(name="by_methods", wait=4, latency=1):
    nodes = {"a": Peer(naps=(4,)), "b": Peer(wait=wait, naps=(4,))}
    always = [globals()[name]]
    return Network(nodes, latency=latency or None, always=always, harmless=["time.time"])
