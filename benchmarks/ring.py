"""Three nodes forward one message forever, which gives logs of any length."""

from dataclasses import dataclass

from roamcheck import Inject, Network


@dataclass(frozen=True)
class Relay:
    next: str

    def receive(self, sender, message):
        return self, [(self.next, message)]


def ring():
    nodes = {"a": Relay("b"), "b": Relay("c"), "c": Relay("a")}
    return Network(nodes, moves=[Inject("a", "news")])
