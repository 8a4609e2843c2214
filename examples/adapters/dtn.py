"""The epidemic router of PONS, a simulator of delay-tolerant networks, without that simulator.

    pip install --no-deps pons-dtn==0.2.1 && pip install simpy pandas matplotlib
    roamcheck hunt dtn.py --nodes 2-6 --first --property handed_over

PONS pins releases of pandas and Pillow that have no build for Python 3.15, hence `--no-deps`.

The first node creates bundles for the last, while links come and go. Stores are unbounded and the
clock stands still, so no bundle is evicted or expires. Both properties fail:

* `handed_over`: `on_peer_discovered` deletes from the list that it loops over, and so skips every
  second bundle. Those stay stored, and get another chance when the next peer is discovered.
* `not_lost`: `forward` deletes a bundle when the transfer to its destination starts, and nothing
  puts it back if that fails. This may be a deliberate simplification.
"""

from collections import Counter
from types import SimpleNamespace

import pons

from roamcheck import LinkDown, LinkUp, Network, Node

PAIR = {"a": ["b"], "b": ["a"]}


class Antenna:
    """Stands in for `pons.Node`, through which a router sends."""

    def __init__(self, carrier):
        self.carrier = carrier

    def send(self, simulator, number, bundle):
        self.carrier.send(self.carrier.names[number], bundle)


class Carrier(Node):
    def __init__(self, router, names, neighbours, bundles):
        self.names = names  # PONS knows a node by its position here
        self.bundles = bundles
        self.created = 0
        # This replaces `router.start`, which would scan for peers in a SimPy process.
        self.router = router
        router.my_id = names.index(self.name)
        router.peers = [names.index(name) for name in neighbours]
        router.env = SimpleNamespace(now=0)
        router.netsim = SimpleNamespace(
            env=router.env, routing_stats=Counter(), nodes={router.my_id: Antenna(self)}
        )

    def actions(self):
        return ["create"] if self.name == self.names[0] and self.created < self.bundles else []

    def act(self, action):
        self.created += 1
        last = len(self.names) - 1
        self.router.add(pons.Message(f"m{self.created}", src=0, dst=last, size=1, created=0))

    def receive(self, sender, bundle):
        self.router._on_msg_received(bundle, self.names.index(sender))

    def returned(self, other, bundle):
        self.router._on_tx_failed(bundle.unique_id(), self.names.index(other))

    def link_up(self, other):
        self.router.peers.append(self.names.index(other))
        self.router.on_peer_discovered(self.names.index(other))

    def link_down(self, other):
        self.router.peers.remove(self.names.index(other))

    def opened(self, other, instead_of):
        self.link_up(other)


def handed_over(net):
    """No neighbour of the destination keeps a bundle that the destination lacks."""
    destination = net.nodes[max(net.nodes)].router
    return all(
        destination.is_msg_known(bundle)
        for node in net.nodes.values()
        if destination.my_id in node.router.peers
        for bundle in node.router.store
    )


def not_lost(net):
    """Every bundle has arrived, or is stored somewhere."""
    stored = {bundle.unique_id() for node in net.nodes.values() for bundle in node.router.store}
    arrived = net.nodes[max(net.nodes)].router.history
    return len(stored.union(arrived)) == net.nodes[min(net.nodes)].created


def dtn(graph=PAIR, bundles=2, moves=4):
    names = tuple(sorted(graph))
    return Network(
        {name: Carrier(pons.EpidemicRouter(), names, graph[name], bundles) for name in names},
        graph,
        transport="link",  # PONS also tells the sender of a transfer that was cut
        may=[LinkUp, LinkDown],
        at_most=moves,
        when_quiescent=[handed_over, not_lost],
    )
