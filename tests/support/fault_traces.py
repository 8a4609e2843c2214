"""Small networks with faults, and their traces along scripted steps."""

from dataclasses import dataclass, replace

from roamcheck import Network, Open, load
from roamcheck.checker.core.results.replay import Execution, build_trace, enabled_steps


@dataclass(frozen=True)
class Sender:
    """Sends two messages at the start and one after three seconds. Redials a lost peer."""

    is_done: bool = False

    def start(self):
        return self, [("b", "x"), ("b", "x")]

    def timers(self):
        return {} if self.is_done else {"send": 3}

    def timeout(self, _):
        return Sender(True), [("b", "late")]

    def link_down(self, peer):
        return self, [Open(peer)]


@dataclass(frozen=True)
class Receiver:
    count: int = 0

    def receive(self, sender, message):
        return replace(self, count=self.count + 1)


def pair(**options):
    return Network({"a": Sender(), "b": Receiver()}, **options)


def walk(network, length, choose):
    """Return the trace of the steps that `choose(position, enabled steps)` picks."""
    builder = load(network).builder()

    def run(model):
        trace = build_trace(builder.system, model, Execution(), engine="test")
        while trace.length < length and (enabled := enabled_steps(model, trace.vectors[-1])):
            index = model.steps.index(choose(trace.length, enabled))
            path = Execution((*(step.index for step in trace.steps), index))
            trace = build_trace(builder.system, model, path, engine="test")
        return trace

    return builder.with_model(run)


def scripted(network, *prefixes):
    """Return the trace that takes, for each prefix, the first enabled step that starts with it."""
    return walk(
        network,
        len(prefixes),
        lambda n, steps: next(s for s in steps if str(s).startswith(prefixes[n])),
    )


def eventful_trace():
    """Return a timed trace with overlapping connections, and messages cut off and held."""
    network = pair(transport="tcp", disconnects=1, partitions=1, latency=(1, 5))
    reconnect = "disconnect(a, b, disconnects, 2)", "notice(a", "relink(a"
    later = "deliver ended", "notice(b", "timeout", "partition(a, b, True"
    return scripted(network, *reconnect, *["tick"] * 3, *later)
