"""A subscriber that dials again over TCP, with Open, Send and a mixin."""

from dataclasses import dataclass, replace
from roamcheck import Network, Open, Send


class Evolves:
    def but(self, **changes):
        return replace(self, **changes)


@dataclass(frozen=True)
class Subscriber(Evolves):
    offset: int = 0

    def start(self):
        return self, [Open("feed")]

    def link_down(self, other):
        return self.start()

    def opened(self, other, instead_of):
        return self, [(other, self.offset)]

    def receive(self, sender, offset):
        if offset == self.offset:
            return self.but(offset=offset + 1)
        return None


@dataclass(frozen=True)
class Feed:
    length: int

    def receive(self, sender, offset, *, connection):
        return self, [Send(sender, i, connection=connection) for i in range(offset, self.length)]


def model(length=2):
    return Network(
        nodes={"sub": Subscriber(), "feed": Feed(length)},
        links=[],
        transport="tcp",
        disconnects=1,
        always=[lambda sub, most=length: sub.offset <= most],
        eventually_always=[lambda sub, feed: sub.offset == feed.length],
    )
