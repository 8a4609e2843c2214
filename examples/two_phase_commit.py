"""Two-phase commit, after Lamport's TwoPhase.tla.

Three, five and six workers have 288, 8,832 and 50,816 states. As in the original, a message can be
received any number of times (`duplicates=ALL`). With `--set symmetric=true`, eight workers have
1,461 states.
"""

from dataclasses import dataclass, replace

from roamcheck import ALL, LATER, Network


@dataclass(frozen=True)
class Coordinator:
    workers: tuple[str, ...] | frozenset[str]
    state: str = "init"
    prepared: frozenset[str] = frozenset()

    def receive(self, worker, _):
        if self.state != "init":
            return LATER
        return replace(self, prepared=self.prepared | {worker})

    def timers(self):
        can_commit = len(self.prepared) == len(self.workers)
        return {"abort": 1, **({"commit": 1} if can_commit else {})} if self.state == "init" else {}

    def timeout(self, decision):
        return replace(self, state=decision), [(worker, decision) for worker in self.workers]


@dataclass(frozen=True)
class Worker:
    state: str = "working"

    def timers(self):
        return {"prepare": 1, "abort": 1} if self.state == "working" else {}

    def timeout(self, choice):
        if choice == "abort":
            return Worker("abort")
        return Worker("prepared"), [("coordinator", "prepared")]

    def receive(self, _, decision):
        return Worker(decision)


def agree(a: Worker, b: Worker):
    """no worker commits if another aborts"""
    return {a.state, b.state} != {"commit", "abort"}


def two_phase_commit(workers=3, symmetric=False):
    names = tuple(f"worker{n}" for n in range(1, workers + 1))
    members = frozenset(names) if symmetric else names  # a tuple would put the workers in an order
    nodes = {"coordinator": Coordinator(members), **dict.fromkeys(names, Worker())}
    links = [("coordinator", name) for name in names]
    network = Network(nodes, links, order="any", duplicates=ALL, always=[agree])
    return replace(network, symmetric=[names]) if symmetric else network
