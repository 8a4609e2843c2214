"""A seeded generator of services that never stop: a client beats, and a store answers.

All rounds are alike until one of the two reaches a *limit*, which is a deadline or a count. It then
logs its only entry: how that round and the one before it went. So there are few outcomes, and most
of them need a deviation in a late round.

A limit is a generator, which says in each round whether it is reached.
"""

import asyncio
import random
from contextlib import closing
from functools import partial
from itertools import count, product, repeat

from .small_services import PORT, STORE, Service, ask, within

# A deviation can cost two rounds, and the logs must be complete before the horizon.
SPARE_ROUNDS = 3


def deadline(rounds, seconds):
    clock = asyncio.get_running_loop().time
    while True:
        expires = clock() + seconds
        while clock() < expires:
            yield False
        yield True


def slow_timer(rounds, seconds):
    fired = asyncio.Event()
    asyncio.get_running_loop().call_later(seconds, fired.set)
    while True:
        yield fired.is_set()


def count_up(rounds, seconds):
    for number in count():
        yield number >= rounds


def count_down(rounds, seconds):
    left = rounds
    while True:
        yield left == 0
        left -= 1


def modulo(rounds, seconds):
    for number in count(1):
        yield number % rounds == 0


def full_table(rounds, seconds):
    table = {}
    for number in count():
        table[number] = "seen"
        if len(table) > rounds:
            table.clear()
        yield not table


async def store(log, limit):
    is_reached = limit()
    at_limit = None  # the last request, if it has reached the limit

    async def serve(reader, writer):
        nonlocal at_limit
        with closing(writer):
            try:
                while line := await reader.readline():
                    request = line.decode().strip()
                    if at_limit and not log:
                        log.append(f"{at_limit}, then {request}")
                    at_limit = request if next(is_reached) else None
                    writer.write(b"ok\n")
            except ConnectionError:
                pass

    with closing(await asyncio.start_server(serve, port=PORT)):
        await asyncio.Event().wait()


class Session:
    """Keeps its connection until a request fails."""

    reader = None
    writer = None

    async def call(self, request):
        if self.writer is None:
            try:
                self.reader, self.writer = await asyncio.open_connection(STORE, PORT)
            except ConnectionError:
                return "refused"
        return await ask(self.reader, self.writer, request)

    def close(self):
        if self.writer is not None:
            self.writer.close()
        self.writer = None


async def beat(log, limit, timeout, pause):
    request = "beat"
    with closing(Session()) as session:
        for is_reached in limit():
            reply = await within(timeout, session.call(request))
            if is_reached and not log:
                log.append(f"{request}: {reply}")
            if reply == "ok":
                request = "beat"
            else:
                request = "retry"
                session.close()
            await asyncio.sleep(pause)


LIMITS = (deadline, slow_timer, count_up, count_down, modulo, full_table)
# Who has the limit, and the fault. A store that crashed would count anew, beyond the horizon.
SETTINGS = (("client", None), (STORE, None), ("client", "cut"), (STORE, "cut"), ("client", "crash"))
KINDS = [*product(LIMITS, SETTINGS)]
# A deadline and a timer so far away that the clock jumps. Each costs as much as five other seeds.
FAR_SEEDS = (31, 65)


def draw_endless_service(seed):
    """Consecutive seeds go through the `KINDS`."""
    rng = random.Random(seed)
    limit, (owner, fault) = KINDS[seed % len(KINDS)]
    timeout = round(rng.uniform(2, 4), 4)
    pause = round(rng.uniform(16, 28), 4)
    rounds = rng.randint(6, 10)
    if seed in FAR_SEEDS:
        rounds += 50
    seconds = round(pause * (rounds - rng.uniform(0.1, 0.9)), 4)
    limits = dict.fromkeys((STORE, "client"), partial(repeat, False))
    limits[owner] = partial(limit, rounds, seconds)
    programs = {
        STORE: partial(store, limit=limits[STORE]),
        "client": partial(beat, limit=limits["client"], timeout=timeout, pause=pause),
    }
    return Service(programs, fault, horizon=(rounds + SPARE_ROUNDS) * pause)
