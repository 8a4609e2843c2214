"""Run a service in every way that has one delay, crash or cut connection, as the manual defines it.

This is an oracle for `--deviations 1`, so it imports nothing from roamcheck. Each program has an
ordinary `SelectorEventLoop`, with asyncio's own transports and timers. Only the clock, the selector
and the sockets are imitated. Times are in microseconds.

A run asks `choose` wherever it could go on in several ways, and `outcomes` tries all the answers.
A service that never stops gets every deviation in every round, up to its horizon.
"""

import asyncio
import errno
import selectors
import socket
from itertools import count
from typing import NamedTuple

from .small_services import STORE

SECOND = 1_000_000
LONGEST = 10 * SECOND  # of a delay or outage


class Packet(NamedTuple):
    to: Socket
    kind: str
    data: bytes = b""

    @property
    def node(self):
        return self.to.node


class Alarm(NamedTuple):
    node: str
    due: int


class Socket:
    """One end of a TCP connection, or a listener."""

    family = socket.AF_UNIX  # so that asyncio looks up no names
    type = socket.SOCK_STREAM
    proto = 0

    def __init__(self, world, node):
        self.world = world
        self.node = node
        self.descriptor = next(world.numbers)
        self.peer = None
        self.state = "new"  # then "dialling", "open" or "refused", and at last "closed"
        self.unread = b""
        self.ending = None  # "eof" or "reset", once that has arrived
        self.backlog = []
        self.woken = 0  # the selector reports sockets in this order, as epoll does
        world.sockets[self.descriptor] = self

    def post(self, kind, data=b""):
        if self.state != "closed":
            self.world.in_flight.append(Packet(self.peer, kind, data))

    def receive(self, kind, data):
        self.woken = next(self.world.numbers)
        listener = self.world.listeners.get(self.node)
        if self.state == "closed":
            if kind in ("syn-ack", "data"):
                self.world.in_flight.append(Packet(self.peer, "reset"))
        elif kind == "syn" and listener is None:
            self.post("reset")
            self.state = "closed"
        elif kind == "syn":
            self.state = "open"
            self.post("syn-ack")
        elif kind == "syn-ack":
            self.state = "open"
            self.post("ack")
        elif kind == "ack":
            listener.backlog.append(self)
        elif kind == "data":
            self.unread += data
        elif self.state == "dialling":
            self.state = "refused"
        else:
            self.ending = self.ending or kind

    def is_ready(self, events):
        if events & selectors.EVENT_WRITE:
            return self.state != "dialling"
        return bool(self.unread or self.ending or self.backlog)

    # What asyncio calls.

    def connect(self, address):
        self.peer = Socket(self.world, address[0])
        self.peer.peer = self
        self.state = "dialling"
        self.post("syn")
        raise BlockingIOError

    def getsockopt(self, level, option):
        return errno.ECONNREFUSED if self.state == "refused" else 0

    def listen(self, backlog):
        self.world.listeners[self.node] = self

    def accept(self):
        if not self.backlog:
            raise BlockingIOError
        return self.backlog.pop(0), None

    def send(self, data):
        if self.ending == "reset":
            raise ConnectionResetError
        self.post("data", bytes(data))
        return len(data)

    def recv(self, size):
        data, self.unread = self.unread, b""
        if not data and self.ending == "reset":
            raise ConnectionResetError
        return data

    def close(self):
        if self.state == "open" and self.ending != "reset":
            self.post("reset" if self.unread else "eof")
        self.state = "closed"

    def fileno(self):
        return self.descriptor

    def getsockname(self):
        return self.node

    def getpeername(self):
        return self.peer.node

    def setblocking(self, flag):
        pass


class Selector(selectors.SelectSelector):
    def __init__(self, poll):
        super().__init__()
        self.select = poll


class Process(asyncio.SelectorEventLoop):
    def __init__(self, world, node, log):
        self.world = world
        self.node = node
        self.log = log
        self.clock = world.now
        self.due = None  # of its next timer
        self.approaching = None  # an input that may arrive while the loop is busy
        self.selector = Selector(self.poll)
        super().__init__(self.selector)
        self.set_debug(False)  # whatever the environment says; it would inspect the sockets
        self.errors = []
        self.set_exception_handler(lambda _, context: self.errors.append(context))
        self.main = self.create_task(world.service.programs[node](log))

    def time(self):
        return self.clock / SECOND

    async def create_connection(self, factory, host, port):
        end = Socket(self.world, self.node)
        try:
            await self.sock_connect(end, (host, port))
        except BaseException:
            end.close()
            raise
        return await super().create_connection(factory, sock=end)

    async def create_server(self, factory, host, port):
        return await super().create_server(factory, sock=Socket(self.world, self.node))

    def ready_sockets(self):
        sockets = self.world.sockets
        keys = [key for key in self.selector.get_map().values() if key.fd in sockets]
        ready = [key for key in keys if sockets[key.fd].is_ready(key.events)]
        return [(key, key.events) for key in sorted(ready, key=lambda key: sockets[key.fd].woken)]

    def poll(self, timeout):
        """Begin an iteration of the loop, and stop it if it would block."""
        wait = None if timeout is None else round(timeout * SECOND)
        ready = self.ready_sockets()
        if not ready and wait != 0:
            self.due = None if wait is None else self.clock + wait
            self.stop()
        elif self.approaching and self.world.choose([False, True]):
            self.world.arrive(self.approaching)
            self.approaching = None
            return self.ready_sockets()
        return ready

    def kill(self):
        """Return the log as it is now. The tasks then unwind, but nobody sees what they do."""
        assert not self.errors, self.errors
        if self.main.done():
            self.main.result()
        log = [*self.log]
        for end in self.world.sockets.values():
            if end.node == self.node and end.state != "new":
                end.state = "closed"
        self.world.listeners.pop(self.node, None)
        while tasks := asyncio.all_tasks(self):
            for task in tasks:
                task.cancel()
            self.run_forever()
        self.close()
        return log


class World:
    """One run. It is natural until `deviate` chooses otherwise, and again after that."""

    def __init__(self, service, choose):
        self.service = service
        self.choose = choose
        self.now = 0
        self.numbers = count(10_000)  # beyond the real descriptors
        self.sockets = {}
        self.listeners = {}
        self.in_flight = []  # in the order of sending
        self.processes = {}
        self.story = []  # of the deviation, for the message of a test that fails
        for node in service.programs:
            self.start(node, [])

    def start(self, node, log):
        self.processes[node] = Process(self, node, log)
        self.processes[node].run_forever()

    def run(self, may_deviate):
        while True:
            event = self.next_input()
            may_cut_at_rest = self.service.fault == "cut" and not self.service.horizon
            if may_deviate and (event or may_cut_at_rest) and self.deviate(event):
                may_deviate = False
            elif event:
                self.step(event)
            else:
                break
        return tuple((node, *self.processes[node].kill()) for node in self.service.programs)

    def next_input(self, blocked=None):
        for packet in self.in_flight:
            if packet.to is not blocked:
                return packet
        alarms = [Alarm(node, each.due) for node, each in self.processes.items() if each.due]
        if self.service.horizon:
            alarms = [alarm for alarm in alarms if alarm.due <= self.service.horizon * SECOND]
        return min(alarms, key=lambda alarm: alarm.due, default=None)

    def arrive(self, event):
        process = self.processes.get(event.node)
        if isinstance(event, Alarm):
            self.now = process.clock = event.due
            return
        self.in_flight.remove(event)
        event.to.receive(event.kind, event.data)
        if process and process.clock < self.now:
            # A timer that is due at this very moment is an input of its own.
            process.clock = self.now - (process.due == self.now)

    def step(self, event):
        self.arrive(event)
        if event.node in self.processes:
            self.processes[event.node].run_forever()

    def tell(self, text, event=None):
        if event is not None:
            text += f" {getattr(event, 'kind', 'timer')} for {event.node}"
        self.story.append(f"{self.now / SECOND} s: {text}")

    # The deviations.

    def deviate(self, event):
        """Return whether something else has happened in place of the natural event."""
        if self.service.fault == "crash":
            options = [self.crash]
        elif self.service.fault == "cut":
            options = [self.cut] if self.connections() else []
        else:
            options = [self.delay] if isinstance(event, Packet) else []
        if deviation := self.choose([None, *options]):
            self.tell(f"{deviation.__name__} before", event)
            deviation()
        return deviation is not None

    def go_on_for_a_while(self, blocked=None):
        """Take any number of natural steps. Return the next input, if it is due soon enough."""
        limit = self.now + LONGEST
        while event := self.next_input(blocked):
            if isinstance(event, Alarm) and event.due > limit:
                return None
            if self.choose([True, False]):
                return event
            self.step(event)
        return None

    def delay(self):
        """Hold back the next packet, and those behind it on its way."""
        late = self.in_flight[0]
        event = self.go_on_for_a_while(blocked=late.to)
        self.tell("it lands before", event)
        if event and event.node == late.node and late.node in self.service.overlapping:
            pair = self.choose([None, (late, event), (event, late)])
            if pair:
                self.overlap(*pair)

    def overlap(self, first, second):
        """Let the second input arrive in any iteration of the loop that the first keeps busy."""
        self.tell("the loop is busy with", first)
        if isinstance(second, Alarm):
            self.now = second.due
        process = self.processes[first.node]
        process.approaching = second
        self.step(first)
        process.approaching = None

    def connections(self):
        """Return the store's end of each connection that it has not closed."""
        ends = self.sockets.values()
        return [end for end in ends if end.node == STORE and end.state == "open"]

    def break_off(self, end, ending):
        """Let some of what is on its way to this end arrive, and then the ending."""
        coming = [packet for packet in self.in_flight if packet.to is end]
        data = [packet for packet in coming if packet.kind == "data"]
        kept = self.choose(range(len(data) + 1))
        self.in_flight = [p for p in self.in_flight if not any(p is lost for lost in data[kept:])]
        self.in_flight.append(Packet(end, ending))
        self.tell(f"{end.node} gets {kept} of {len(data)} writes and {ending}")

    def crash(self):
        for end in self.connections():
            self.break_off(end.peer, self.choose(["eof", "reset"]))
        log = self.processes.pop(STORE).kill()
        self.tell("restart before", self.go_on_for_a_while())
        self.start(STORE, log)

    def cut(self):
        """Reset both ends. If the network was idle, either of them may learn of that late."""
        is_idle = not self.in_flight
        end = self.choose(self.connections())
        self.break_off(end.peer, "reset")
        self.break_off(end, "reset")
        if is_idle and (late := self.choose([None, end, end.peer])):
            self.tell(f"{late.node} notices before", self.go_on_for_a_while(blocked=late))


def natural_outcome(service):
    return World(service, choose=None).run(may_deviate=False)


def outcomes(service):
    """Return each way in which the logs can end, with the story of one run that ends so."""
    found = {}
    scripts = [[]]
    while scripts:
        script, taken = scripts.pop(), []

        def choose(options, script=script, taken=taken):
            if len(taken) < len(script):
                taken.append(script[len(taken)])
            else:
                scripts.extend([*taken, other] for other in range(1, len(options)))
                taken.append(0)
            return options[taken[-1]]

        world = World(service, choose)
        found.setdefault(world.run(may_deviate=True), world.story)
    return found
