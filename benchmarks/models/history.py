"""Total-order broadcast through a sequencer, with a monitor that records every delivery.

The monitor's state is a history variable that rarely repeats, so memoization gains little.
"""

from dataclasses import dataclass, replace

from roamcheck import Network


@dataclass(frozen=True)
class Member:
    unsent: int

    def timers(self):
        return {"broadcast": 1} if self.unsent else {}

    def timeout(self, _):
        return replace(self, unsent=self.unsent - 1), [("sequencer", self.unsent)]

    def receive(self, sender, message):
        return None


@dataclass(frozen=True)
class Sequencer:
    members: frozenset[str]

    def receive(self, sender, number):
        return self, [(member, (sender, number)) for member in sorted(self.members)]


@dataclass(frozen=True)
class History:
    deliveries: tuple = ()  # (member, message), in global order

    def arrived(self, sender, receiver, message):
        if sender != "sequencer":
            return None
        return History((*self.deliveries, (receiver, message)))


def total_order(history):
    """each member's deliveries are a prefix of the same sequence"""
    logs = {}
    for member, message in history.deliveries:
        logs.setdefault(member, []).append(message)
    longest = max(logs.values(), key=len, default=[])
    return all(log == longest[: len(log)] for log in logs.values())


def history(members=3, senders=3, messages=1):
    names = [f"m{index}" for index in range(members)]
    nodes = {name: Member(messages if name in names[:senders] else 0) for name in names}
    nodes |= {"sequencer": Sequencer(frozenset(names)), "history": History()}
    return Network(nodes, [("sequencer", name) for name in names], always=[total_order])
