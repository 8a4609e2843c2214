"""Close delivers all data first.  A broken connection may not, so link_down proves nothing."""

from dataclasses import dataclass, replace

from roamcheck import Close, Network


@dataclass(frozen=True)
class Server:
    def start(self):
        return self, [("client", "head"), ("client", "tail"), Close("client")]


@dataclass(frozen=True)
class Client:
    fixed: bool
    parts: tuple[str, ...] = ()
    accepted: bool = False

    def receive(self, server, part):
        return replace(self, parts=(*self.parts, part))

    def link_down(self, server):
        return replace(self, accepted=not self.fixed or "tail" in self.parts)


def intact(client):
    return not client.accepted or client.parts == ("head", "tail")


def download(fixed=False, disconnects=0, partitions=0):
    nodes = {"server": Server(), "client": Client(fixed)}
    faults = {"disconnects": disconnects, "partitions": partitions}
    return Network(nodes, transport="tcp", always=[intact], **faults)
