"""A sans-I/O core with callbacks, wrapped in a node, with ipaddress and uuid."""

import ipaddress
import uuid
from roamcheck import Network, Node


class Pool:
    def __init__(self, network, on_lease):
        self.free = list(ipaddress.ip_network(network).hosts())
        self.leases = {}
        self.on_lease = on_lease

    def request(self, who, identity):
        if identity not in self.leases:
            self.leases[identity] = self.free.pop()
        self.on_lease(who, self.leases[identity])


class Dhcp(Node):
    def __init__(self):
        self.pool = Pool("192.0.2.0/30", on_lease=lambda who, address: self.send(who, address))

    def receive(self, sender, identity):
        self.pool.request(sender, identity)


class Host(Node):
    def __init__(self):
        self.address = None

    def start(self):
        self.send("dhcp", uuid.uuid5(uuid.NAMESPACE_DNS, self.name))

    def receive(self, sender, address):
        self.address = address


class Rules:
    @staticmethod
    def unique(a: Host, b: Host):
        return a.address is None or a.address != b.address

    @classmethod
    def configured(cls, host: Host):
        return host.address is not None


def model():
    nodes = {"dhcp": Dhcp(), "h1": Host(), "h2": Host()}
    return Network(nodes, duplicates=1, always=[Rules.unique], eventually_always=[Rules.configured])
