"""The states hold the uptimes, so a trace replays only with the clocks that it was saved with."""

import time

from roamcheck import Network, Node


class Radio(Node):
    uptime = None

    def start(self):
        self.set_timer("look", 0.01)

    def timeout(self, name):
        self.uptime = time.monotonic()

    def age(self):
        return self.uptime and (
            "fresh" if self.uptime < 2 else "young" if self.uptime < 1000 else "old"
        )


def radios(graph, ages="old-old"):
    def has_other_ages(a: Radio, b: Radio):
        return a.name == b.name or f"{a.age()}-{b.age()}" != ages

    return Network({n: Radio() for n in graph}, graph, latency=0.01, always=[has_other_ages])
