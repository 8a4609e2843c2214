"""The alternating bit protocol, with frozen dataclasses that have slots."""

from dataclasses import dataclass, replace
from roamcheck import ALL, Network

DATA = ("a", "b", "c")


@dataclass(frozen=True, slots=True)
class Sender:
    index: int = 0

    def timers(self):
        return {"rx": 1} if self.index < len(DATA) else {}

    def timeout(self, name):
        return self, [("rx", (self.index % 2, DATA[self.index]))]

    def receive(self, sender, bit):
        if bit == self.index % 2:
            return replace(self, index=self.index + 1)


@dataclass(frozen=True, slots=True)
class Receiver:
    got: tuple[str, ...] = ()

    def receive(self, sender, message):
        bit, item = message
        got = (*self.got, item) if bit == len(self.got) % 2 else self.got
        return Receiver(got), [(sender, bit)]


def model():
    return Network(
        {"tx": Sender(), "rx": Receiver()},
        losses=ALL,
        early_timeouts=1,
        always=[lambda rx: rx.got == DATA[: len(rx.got)]],
        eventually_always=[lambda rx: rx.got == DATA],
    )
