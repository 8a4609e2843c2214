"""What a random program really does is explored, or the verdict names the bound that hides it.

The real runs use asyncio's own loop, loopback sockets and real files. So that they repeat, a seed
decides which loop iterates next, when a job runs, and when time passes. An *outcome* is the nodes'
logs once nothing is left to do. If one is missed, the named bounds are lifted. The check must then
reach it, or stop at its limit of states.

`pytest -m "" -rP tests/extensions/programs/test_real_runs.py` prints the counts.
"""

import asyncio
import select
import sys
from collections import Counter
from concurrent.futures import Future
from random import Random
from tempfile import TemporaryDirectory

import pytest

from roamcheck import ALL, Network, Program, check
from support.random_programs import draw_nodes
from support.tables import sample

pytestmark = pytest.mark.skipif(
    sys.platform != "linux", reason="the virtual sockets are those of Linux"
)
RUNS = 24  # of each program; in every other one, time also passes while there is work
INSTANT = 1e-6  # between two readings of the clock
LATE_SEGMENT_SECONDS = 0.05  # loopback delivers within the call, unless the kernel defers that
WORDING = {"overlaps": "than overlaps allows", "tick": "(no tick)"}
LIFTED = {"overlaps": ALL, "tick": 1}
MAX_LIFTED_STATES = 500  # without their bounds, some programs would take minutes


class SteppedLoop(asyncio.SelectorEventLoop):
    def __init__(self):
        super().__init__()
        self.now = 0
        self.jobs = []

    def time(self):
        self.now += INSTANT
        return self.now

    def pass_second(self):
        self.now += 1

    def run_in_executor(self, executor, function, *arguments):
        future = Future()

        def job():
            self.jobs.remove(job)
            if future.set_running_or_notify_cancel():
                future.set_result(function(*arguments))

        self.jobs.append(job)
        return asyncio.wrap_future(future, loop=self)

    def deadlines(self):
        return [timer.when() for timer in self._scheduled if not timer.cancelled()]

    def enabled_steps(self):
        is_due = any(when <= self.time() for when in self.deadlines())
        is_busy = self._ready or is_due or self._selector.select(0)
        return [self.iterate, *self.jobs] if is_busy else self.jobs

    def iterate(self):
        self.stop()
        self.run_forever()

    def shut_down(self):
        for task in asyncio.all_tasks(self):
            task.cancel()
        for transport in [*self._transports.values()]:
            transport.abort()
        while self._ready:
            self.iterate()
        self.close()


def run_until_quiet(loops, rng, stall_rate):
    speeds = {loop: rng.choice([1, 1, 5]) for loop in loops}
    while True:
        steps = [step for loop in loops for step in loop.enabled_steps() * speeds[loop]]
        if any(loop.deadlines() for loop in loops) and (not steps or rng.random() < stall_rate):
            for loop in loops:
                loop.pass_second()
        elif steps:
            rng.choice(steps)()
        elif not gets_late_segment(loops):
            return


def gets_late_segment(loops):
    if len(loops) == 1 or not any(map(asyncio.all_tasks, loops)):
        return False
    poll = select.poll()
    for loop in loops:
        poll.register(loop._selector, select.POLLIN)
    return bool(poll.poll(1000 * LATE_SEGMENT_SECONDS))


def real_outcome(nodes, run):
    logs = {name: [] for name in nodes}
    loops = {name: SteppedLoop() for name in nodes}
    address = "127.0.0.1", 0
    server = None
    with TemporaryDirectory() as folder:
        if "server" in nodes:
            listening = nodes["server"](logs["server"], address, folder)
            server = loops["server"].run_until_complete(listening)
            address = server.sockets[0].getsockname()
        main = loops["client"].create_task(nodes["client"](logs["client"], address, folder))
        try:
            run_until_quiet([*loops.values()], Random(run), stall_rate=0.3 if run % 2 else 0)
            assert not main.done() or main.exception() is None
            return repr(sorted(logs.items()))
        finally:
            if server:
                server.close()
            for loop in loops.values():
                loop.set_exception_handler(lambda *_: None)  # it would log each cancellation
                loop.shut_down()


class Modelled(Program):
    def __init__(self, run, overlaps=1, tick=None):
        self.run = run
        self.overlaps = overlaps
        self.tick = tick
        self.log = []

    async def main(self):
        await self.run(self.log, ("server", 7), ".")


def denial(number, outcome):
    def differs(net):
        return repr(sorted((name, node.log) for name, node in net.nodes.items())) != outcome

    differs.__name__ = f"never_{number}"
    return differs


def check_denials(nodes, outcomes, max_states=None, **settings):
    """Return the status of each outcome's denial, and the bounds that the verdict names."""
    programs = {name: Modelled(run, **settings) for name, run in nodes.items()}
    denials = {outcome: denial(number, outcome) for number, outcome in enumerate(outcomes)}
    network = Network(programs, transport="tcp", when_quiescent=[*denials.values()])
    result = check(network, audit=0, max_states=max_states, first=len(outcomes) == 1)
    statuses = {each: result[denials[each].__name__].status for each in outcomes}
    assumed = str(result.to_json()["program_assumptions"])
    return statuses, [bound for bound, words in WORDING.items() if words in assumed]


@pytest.mark.parametrize("seed", sample(range(10), rows=1))
def test_each_real_outcome_is_reached_or_its_bound_is_named(seed):
    nodes = draw_nodes(seed)
    outcomes = sorted({real_outcome(nodes, run) for run in range(RUNS)})
    statuses, named = check_denials(nodes, outcomes)
    missed = [each for each in outcomes if statuses[each] != "violated"]
    print(f"seed {seed}: {len(outcomes)} outcomes, {len(missed)} beyond the bounds")
    if missed:
        assert named, f"{missed} are missed without a word in {nodes}"
        settings = {bound: LIFTED[bound] for bound in named}
        statuses, _ = check_denials(nodes, missed, MAX_LIFTED_STATES, **settings)
        print(f"with {settings}: {dict(Counter(statuses.values()))}")
        assert "holds" not in statuses.values(), f"{named} do not explain {statuses} in {nodes}"
