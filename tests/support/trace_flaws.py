"""Say why a counterexample is a poor example of its property's failure in a published protocol.

benchmarks/traces.py stores the counterexample with the mildest flaws, and traces/README.md lists
the flaws that remain.
"""

import json
import tempfile
from pathlib import Path

from roamcheck import replay
from roamcheck.spec.properties import held_events
from roamcheck.spec.readings import READINGS, Kind
from roamcheck.spec.state import Broker

FAIR = {
    reading.name: value
    for reading in READINGS
    for value in reading.values
    if reading.kind(value) is Kind.FAIR
}


def flaws(trace):
    """Map each flaw, the worst first, to whether the counterexample has it."""
    header = json.loads(trace.dumps().partition("\n")[0])
    actions = [step.step.action for step in trace.steps]
    values = dict(trace.violation.values)
    first, last = (
        {node.me: node for node in state if isinstance(node, Broker)}
        for state in (trace.vectors[0], trace.vectors[-1])
    )
    is_about_delivery = trace.property in ("delivered", "eventual-delivery")
    subscriber = values.get("subscriber")
    return {
        "lossy radio": header["assumptions"]["radio"] != "reliable",
        "crash": "crash" in actions,
        "unknown subscriber": is_about_delivery
        and not all(broker.next_hops(subscriber) for broker in first.values()),
        "dead end": trace.property == "no-routing-loop" and not is_cycle(values["path"], last),
        "stored event": trace.property == "delivered"
        and any(values["event"] in held_events(broker, subscriber) for broker in last.values()),
        "literal text": not fails_under_fair_readings(trace),
    }


def is_cycle(path, brokers):
    """Return whether a path such as "b1 → b2 → b1" ends by going back over a live link."""
    *visited, end = path.split(" → ")
    return end in visited and end in brokers[visited[-1]].neighbours


def fails_under_fair_readings(trace):
    """Return whether the trace's steps still violate its property with all fair readings on."""
    first_line, _, steps = trace.dumps().partition("\n")
    header = json.loads(first_line)
    header["readings"] |= {name: FAIR[name] for name in FAIR if name in header["readings"]}
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "fair.jsonl")
        path.write_text(f"{json.dumps(header)}\n{steps}", encoding="utf-8")
        return replay(path, steps_only=True).status == "remains"
