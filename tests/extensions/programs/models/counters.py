"""Two programs that count forever, each in its own global and on its own disk."""

import asyncio
from pathlib import Path

from roamcheck import Network, Program

BEATS = []


class Counter(Program):
    overlaps = 0
    count = 0

    async def main(self):
        assert not BEATS, "another program or run has left its global behind"
        assert not Path("beats.txt").exists(), "or its file"
        Path("beats.txt").write_text("started")
        BEATS.append(self.name)
        while True:
            await asyncio.sleep(10)
            self.count += 1


def counters(limit=4):
    def small(counter: Counter):
        return limit is None or counter.count < limit

    def stops(counter: Counter):
        return limit is not None or counter.count == 0

    return Network({"a": Counter(), "b": Counter()}, always=[small], eventually_always=[stops])
