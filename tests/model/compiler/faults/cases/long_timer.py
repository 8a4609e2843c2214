"""A task that is scheduled beyond the visibility timeout runs twice.

A worker takes a task at once, holds it until it is due, and acknowledges it then. The broker hands
out again a task that is not acknowledged within an hour. The fix counts from the due time.
"""

from roamcheck import Inject, Network, Node


class Broker(Node):
    def __init__(self, visibility, fixed):
        self.visibility, self.fixed = visibility, fixed
        self.delay = None

    def hand_out(self):
        self.send(self.choose(["w1", "w2"]), self.delay)
        self.set_timer("visibility", self.visibility + (self.delay if self.fixed else 0))

    def receive(self, sender, message):
        if message == "ack":
            self.cancel_timer("visibility")
        else:
            self.delay = message
            self.hand_out()

    def timeout(self, name):
        self.delay = max(0, self.delay - self.visibility)
        self.hand_out()


class Worker(Node):
    def __init__(self):
        self.held = 0
        self.runs = 0

    def receive(self, sender, delay):
        self.held += 1
        if delay:
            self.set_timer("due", delay)
        else:
            self.timeout("due")

    def timeout(self, name):
        self.runs, self.held = self.runs + self.held, 0
        self.send("broker", "ack")


def at_most_once(w1, w2):
    assert w1.runs + w2.runs <= 1, "the task ran twice"


def runs(w1, w2):
    return w1.runs + w2.runs >= 1


def visibility(fixed=False, timeout=3600, delay=7200, latency=0.1):
    nodes = {"broker": Broker(timeout, fixed), "w1": Worker(), "w2": Worker()}
    moves = [Inject("broker", delay)]
    return Network(
        nodes, moves=moves, latency=latency, always=[at_most_once], eventually_always=[runs]
    )
