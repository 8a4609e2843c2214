"""One trace of each kind that a page can show."""

from functools import cache
from pathlib import Path

from roamcheck import Inject, Network, Node, check, load, pubsub, replay, start, variant
from roamcheck.spec.messages import LOST
from roamcheck.spec.state import Broker

from . import timed_variants as timed
from .deviating import deviating_trace
from .truth.variants import VARIANTS

ROOT = Path(__file__).parents[2]


class Echo(Node):
    def __init__(self):
        self.heard = None

    def receive(self, sender, message):
        if message == "boom":
            raise ValueError("a `bad` <b>message</b>")
        self.heard = message
        self.send(sender or "b", message)


class Local(pubsub.Broker):
    def on_publish(self, event):
        self.broadcast(self.clients, event)


class Reader(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)


def deaf(b):
    """`b` has heard nothing."""
    return b.heard is None


def hears(b):
    return b.heard is not None


def empty_queues(broker: Broker):
    """No event is queued."""
    return not broker.queues


def echoes(message, **properties):
    return Network({"a": Echo(), "b": Echo()}, moves=[Inject("a", message)], **properties)


def found(name, target, **options):
    return check(target, properties=[name], **options)[name].trace


def written_state():
    state = start(timed.ROAM, protocol="mft-pubsub-r")
    return found("eventual-delivery", state.replace(b1=state.nodes["b1"].rerouted("s1", LOST)))


KINDS = {
    "scenario": lambda: replay(ROOT / "traces" / "mft-pubsub.delivered.jsonl"),
    "scenario lasso": lambda: replay(ROOT / "traces" / "mft-pubsub.eventual-quiescence.jsonl"),
    "loss": lambda: found("one-next-hop", "loss-silent-control"),
    "variant": lambda: found("no-duplicate", timed.ROAM, protocol=VARIANTS["sends_twice"]),
    "own property": lambda: found(
        "empty_queues", timed.ROAM, protocol=variant("mft-pubsub", always=[empty_queues])
    ),
    "timers": lambda: found(
        "no-duplicate", timed.ROAM, protocol=timed.batching(timeout=timed.send_twice)
    ),
    "written state": written_state,
    "network": lambda: found("arrives", load(ROOT / "examples" / "cafe.py", losses=1)),
    "pubsub": lambda: found(
        "no_loss", pubsub.model(Local, Reader)(brokers=2, moves=0, events=1, topics="a")
    ),
    "backticks": lambda: found("deaf", echoes("`x`", always=[deaf])),
    "program": deviating_trace,
    "lasso": lambda: next(iter(check(echoes("x", terminates=True)).traces.values())),
    "exception": lambda: check(echoes("boom")).traces["no_exception"],
    "goal": lambda: found("hears", echoes("x", sometimes=[hears])),
}


@cache
def trace_of(kind):
    return KINDS[kind]()
