"""The rows and columns of the table in docs/findings/others.md, which has the command.

`--set` tries every combination of its values. A parameter that names whole cases picks only some.
"""

import jedi
import mqtt
import ordered
import rebeca
import siena

from roamcheck import pubsub

CASES = {
    "announced": {"kinds": "announced-move", "moves": 1},
    "silent": {"kinds": "client-move", "moves": 1},
    "overlapping": {"kinds": "announced-move", "moves": 2, "overlap": 2, "events": 1},
    "migration": {"kinds": "migrate", "moves": 1},
    "partition": {"kinds": "link-down", "moves": 1},
}


def row(protocol):
    def model(graph=None, case="announced", reconnect=False):
        sizes = dict(CASES[case])
        if reconnect:
            sizes["kinds"] += "+reconnect"
        return protocol(graph, topics="a", **sizes)

    return model


def no_drop(judge, net):
    """An owed event that never arrives is still stored, in a broker's queue or replay history."""
    brokers = [node.own for node in net.nodes.values() if isinstance(node, pubsub.Broker)]
    stored = set()
    for broker in brokers:
        stored |= {(s, event) for s, queue in broker.queues for event in queue}
        stored |= {(h.subscriber, sent.event) for h in broker.histories for sent in h.sent}
    return all((s, event) in stored for s in judge.served for event in judge.owed[s])


def published(name, **readings):
    """Return the row of a paper's protocol. It stores every returned event, as TR19 §5 says."""
    return row(pubsub.bundled(name, when_quiescent=[no_drop], **readings))


like_jedi = row(jedi.jedi)
like_siena = row(siena.siena)
like_rebeca = row(rebeca.rebeca)
mqtt_qos1 = row(mqtt.qos1)
mqtt_qos2 = row(mqtt.qos2)
phoenix = published("phoenix", replay="since-timestamp")
simplified = published("phoenix")
mft_pubsub = published("mft-pubsub", hop_test="listed")
resending = published("mft-pubsub", hop_test="listed", on_return="reroute")
repaired = row(pubsub.bundled("mft-pubsub-r"))
ordered_repair = row(ordered.ordered)
