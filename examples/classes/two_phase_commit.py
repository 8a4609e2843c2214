"""Two-phase commit, after Lamport's TwoPhase.tla.

Three, five and six workers have 288, 8,832 and 50,816 states. As in the original, a message can be
received any number of times (`duplicates=ALL`).
"""

from roamcheck import ALL, LATER, Network, Node


class Coordinator(Node):
    def __init__(self, workers):
        self.workers = workers
        self.prepared = set()
        self.decision = None

    def receive(self, worker, vote):
        if self.decision:
            return LATER
        self.prepared.add(worker)

    def actions(self):
        if self.decision:
            return []
        return ["abort", "commit"] if len(self.prepared) == len(self.workers) else ["abort"]

    def act(self, decision):
        self.decision = decision
        self.broadcast(self.workers, decision)


class Worker(Node):
    def __init__(self):
        self.state = "working"

    def actions(self):
        return ["prepare", "abort"] if self.state == "working" else []

    def act(self, action):
        if action == "prepare":
            self.state = "prepared"
            self.send("coordinator", "prepared")
        else:
            self.state = "abort"

    def receive(self, coordinator, decision):
        self.state = decision


def agree(a: Worker, b: Worker):
    """no worker commits if another aborts"""
    return {a.state, b.state} != {"commit", "abort"}


def two_phase_commit(workers=3, symmetric=False):
    names = tuple(f"worker{n}" for n in range(1, workers + 1))
    members = frozenset(names) if symmetric else names  # a tuple would put the workers in an order
    nodes = {"coordinator": Coordinator(members), **{name: Worker() for name in names}}
    links = [("coordinator", name) for name in names]
    groups = [names] if symmetric else []
    return Network(nodes, links, order="any", duplicates=ALL, always=[agree], symmetric=groups)
