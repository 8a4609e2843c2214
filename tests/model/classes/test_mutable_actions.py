"""`act` gets the object that `actions` lists, as it would in plain Python."""

import pytest

from roamcheck import Network, Node, check


class Job:
    def __init__(self):
        self.done = False


class Queue(Node):
    def __init__(self, wraps):
        self.wraps = wraps
        self.jobs = [Job(), Job()]

    def receive(self, sender, message):
        pass

    def actions(self):
        return [("run", job) if self.wraps else job for job in self.jobs if not job.done]

    def act(self, action):
        job = action[1] if self.wraps else action
        job.done = True


def in_order(queue):
    return queue.jobs[0].done or not queue.jobs[1].done


def two_jobs(queue):
    return len(queue.jobs) == 2


@pytest.mark.parametrize("wraps", [False, True])
@pytest.mark.parametrize("engine", ["tabled", "reference"])
def test_act_changes_either_of_two_equal_parts_of_its_node(wraps, engine):
    result = check(Network({"queue": Queue(wraps)}, always=[in_order, two_jobs]), engine=engine)
    assert result["in_order"].trace.length == 1
    assert result["two_jobs"].ok
    assert result.stats.states == 4
    assert not result.warnings
