"""Chang and Roberts' leader election on a ring, with the identifiers in the worst order.

Almost all steps are independent, which suits partial-order reduction. `check` selects an invariant
over a "single" node or over a "pair".
"""

from dataclasses import dataclass, replace

from roamcheck import Network


@dataclass(frozen=True)
class Process:
    identifier: int
    successor: str
    is_leader: bool = False

    def start(self):
        return self, [(self.successor, self.identifier)]

    def receive(self, _, candidate):
        if candidate < self.identifier:
            return self, [(self.successor, candidate)]
        return replace(self, is_leader=self.is_leader or candidate == self.identifier)


def lowest_wins(process: Process):
    return not process.is_leader or process.identifier == 0


def one_leader(a: Process, b: Process):
    return not (a.is_leader and b.is_leader)


INVARIANTS = {"single": lowest_wins, "pair": one_leader}


def ring(size=12, check="pair"):
    nodes = {f"n{index}": Process(index, f"n{(index + 1) % size}") for index in range(size)}
    links = [(name, node.successor) for name, node in nodes.items()]
    return Network(nodes, links, always=[INVARIANTS[check]])
