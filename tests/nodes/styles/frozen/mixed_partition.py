"""A frozen worker and a class node across a partition that heals, with notes."""

from dataclasses import dataclass, replace
from roamcheck import Network, Node, Note


class Boss(Node):
    def __init__(self, jobs):
        self.jobs = set(jobs)
        self.results = {}

    def timers(self):
        if self.jobs - self.results.keys():
            yield "worker"

    def timeout(self, name):
        self.send(name, next(job for job in sorted(self.jobs) if job not in self.results))

    def receive(self, sender, message):
        self.results.setdefault(*message)


@dataclass(frozen=True)
class Worker:
    def receive(self, sender, job):
        return self, [(sender, (job, job**2)), Note("ghost", job)]


@dataclass(frozen=True)
class Ghost:
    ran: frozenset[int] = frozenset()

    def noted(self, job):
        return replace(self, ran=self.ran.union([job]))


def really_ran(boss, ghost):
    for job in boss.results:
        assert job in ghost.ran, f"{job} never ran"


def finished(boss):
    return boss.results == {2: 4, 3: 9}


def model():
    nodes = {"boss": Boss([2, 3]), "worker": Worker(), "ghost": Ghost()}
    return Network(
        nodes,
        [("boss", "worker")],
        partitions=1,
        early_timeouts=0,
        always=[really_ran],
        eventually_always=[finished],
    )
