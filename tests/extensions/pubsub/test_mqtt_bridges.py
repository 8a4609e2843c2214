"""The brokers of examples/rivals/mqtt.py deliver what two real, bridged mosquittos deliver.

The test carries every packet itself, so it can cut a link at any of them, and knows when the
network rests. In both networks, the subscriber is the model's `Session`.
"""

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from runpy import run_path

import pytest

from roamcheck import Harness
from support.mosquitto import HOST, TIMEOUT, connect, drain, mosquitto, read_packet

MODEL = run_path(str(Path(__file__).parents[3] / "examples" / "rivals" / "mqtt.py"))
CODES = {"publish": 3, "puback": 4, "pubrec": 5, "pubrel": 6, "pubcomp": 7}
KINDS = {code: kind for kind, code in CODES.items()}
BRIDGE = [("b1", "b2"), ("b2", "b1")]  # An end of a link is a broker and its peer.

# By QoS and script: the numbers of the events that are delivered.
COUNTEREXAMPLES = {
    (1, "attach b1; cut client puback; publish b1; attach b1"): [1, 1],
    (1, "attach b1; cut bridge puback; publish b2; bridge"): [1, 1],
    (2, "attach b1; cut client publish; publish b1; attach b2"): [],
    (2, "attach b1; hold pubrel; publish b1; leave; attach b2; release"): [1, 1],
    (2, "attach b1; cut client publish; publish b2; attach b2; publish b2; leave; attach b1"): [
        2,
        1,
        2,
    ],
}
SAFE_CUTS = {
    (2, script): [1]
    for kind in ("publish", "pubrec", "pubrel", "pubcomp")
    for script in (
        f"attach b1; cut client {kind}; publish b1; attach b1",
        f"attach b1; cut bridge {kind}; publish b2; bridge",
        f"attach b2; cut bridge {kind}; publish b1; bridge",
    )
}
EXPECTED = COUNTEREXAMPLES | SAFE_CUTS


def framed(first, body):
    return bytes([first, len(body)]) + body


def encode(packet):
    match packet:
        case "publish", number, event, qos:
            return framed(0x30 | qos << 1, b"\0\1a" + number.to_bytes(2) + event.encode())
        case kind, number:
            return framed(CODES[kind] << 4 | (2 if kind == "pubrel" else 0), number.to_bytes(2))
    return packet


def decode(data):
    """Return the model's form of a packet, or the same bytes if it has none."""
    kind = KINDS.get(data[0] >> 4)
    if kind == "publish":
        return kind, int.from_bytes(data[5:7]), data[7:].decode(), data[0] >> 1 & 3
    return (kind, int.from_bytes(data[2:])) if kind else data


class RealBrokers:
    def __init__(self, qos, stack):
        self.qos, self.stack, self.ends = qos, stack, {}
        self.listener = stack.enter_context(socket.create_server((HOST, 0)))
        self.listener.settimeout(TIMEOUT)
        child = mosquitto(
            "connection up",
            f"address {HOST}:{self.listener.getsockname()[1]}",
            "remote_clientid b1",
            f"topic a both {qos}",
            "notifications false",
            "keepalive_interval 3600",  # The only pings are those of `drain`.
            "restart_timeout 1",
        )
        self.ports = {"b1": stack.enter_context(child), "b2": stack.enter_context(mosquitto())}

    def open(self, end, connection):
        connection.settimeout(TIMEOUT)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.ends[end] = self.stack.enter_context(connection)
        return connection

    def bridge(self):
        child = self.open(("b1", "b2"), self.listener.accept()[0])
        parent = self.open(("b2", "b1"), connect(self.ports["b2"]))
        parent.sendall(read_packet(child))  # CONNECT
        child.sendall(read_packet(parent))  # CONNACK

    def log_in(self, broker, name):
        connection = self.open((broker, name), connect(self.ports[broker]))
        connection.sendall(framed(0x10, b"\0\4MQTT\4\0\0\0\0\2" + name.encode()))
        return connection

    def attach(self, broker):
        self.log_in(broker, "s1").sendall(framed(0x82, b"\0\1\0\1a" + bytes([self.qos])))

    def publish(self, broker, event):
        end = broker, "p1"
        self.log_in(*end)
        session = MODEL["Session"]()
        packet = session.offer(event, self.qos)
        while packet:
            self.write(end, packet)
            packet = session.answer(self.read(end)[-1], None)
        self.close(end)

    def read(self, end):
        return [decode(data) for data in drain(self.ends[end])]

    def write(self, end, packet):
        self.ends[end].sendall(encode(packet))

    def close(self, end):
        """Return once the broker has noticed."""
        connection = self.ends.pop(end)
        connection.shutdown(socket.SHUT_WR)
        while connection.recv(1024):
            pass


class ModelBrokers:
    def __init__(self, qos):
        self.ends = {}  # the packets that each has sent
        kind = MODEL["AtLeastOnce" if qos == 1 else "Broker"]
        self.brokers = {name: Harness(kind(None, [], ("s1",)), name) for name in ("b1", "b2")}
        for broker in self.brokers.values():
            broker.start()

    def call(self, broker, handler, *arguments):
        for peer, packet in self.brokers[broker].call(handler, *arguments):
            self.ends[broker, peer].append(packet)

    def bridge(self):
        self.ends |= {end: [] for end in BRIDGE}
        self.call("b2", "link_up", "b1")
        self.call("b1", "opened", "b2", None)

    def attach(self, broker):
        self.ends[broker, "s1"] = []
        self.call(broker, "link_up", "s1")
        self.call(broker, "receive", "s1", ("connect", ("a",)))

    def publish(self, broker, event):
        self.call(broker, "receive", None, event)

    def read(self, end):
        packets, self.ends[end] = self.ends[end], []
        return packets

    def write(self, end, packet):
        broker, peer = end
        self.call(broker, "receive", peer, packet)

    def close(self, end):
        broker, peer = end
        del self.ends[end]
        self.call(broker, "link_down", peer)


class Player:
    def __init__(self, brokers):
        self.brokers = brokers
        self.session = MODEL["Session"]()
        self.delivered, self.held = [], []
        self.cut = self.hold = None

    def play(self, script):
        events = 0
        for step in ["bridge", *script.split(";")]:
            match step.split():
                case ["bridge"]:
                    self.brokers.bridge()
                case "attach", home:
                    self.brokers.attach(home)
                case ["leave"]:
                    self.brokers.close((home, "s1"))
                case "publish", broker:
                    events += 1
                    self.brokers.publish(broker, f"e{events}:a@{broker}")
                case "cut", link, kind:  # at the next such packet, which is lost
                    self.cut = link, kind
                case "hold", kind:  # on the bridge
                    self.hold = kind
                case ["release"]:
                    self.hold = None
                    self.brokers.write(*self.held.pop())
            # One quiet round is too few: its last ping may make a broker write to an earlier end.
            while self.carry_all() or self.carry_all():
                pass
        assert self.cut is None, script
        return [int(event[1]) for event in self.delivered]

    def carry_all(self):
        """Pass on what the brokers have sent, and return whether there was anything."""
        sent = [(end, p) for end in sorted(self.brokers.ends) for p in self.brokers.read(end)]
        for end, packet in sent:
            if end not in self.brokers.ends or self.cuts(end, packet):
                continue
            if end not in BRIDGE:
                reply = self.session.answer(packet, self.delivered.append)
                if reply and not self.cuts(end, reply):
                    self.brokers.write(end, reply)
            elif packet[0] == self.hold:
                self.held.append((end[::-1], packet))
            else:
                self.brokers.write(end[::-1], packet)
        return bool(sent)

    def cuts(self, end, packet):
        """Close the link if it is to fail at this packet, and return whether it did."""
        link, ends = ("bridge", BRIDGE) if end in BRIDGE else ("client", [end])
        if self.cut != (link, packet[0]):
            return False
        self.cut = None
        for each in ends:
            self.brokers.close(each)
        return True


@pytest.mark.parametrize(("qos", "script"), EXPECTED)
def test_the_model_delivers_the_expected_events(qos, script):
    assert Player(ModelBrokers(qos)).play(script) == EXPECTED[qos, script]


@pytest.mark.slow
@pytest.mark.needs("mosquitto")
def test_bridged_mosquittos_deliver_the_same_events():
    def play(case):
        qos, script = case
        with ExitStack() as stack:
            return case, Player(RealBrokers(qos, stack)).play(script)

    # A bridge takes up to two seconds to come back, so all scripts wait at once.
    with ThreadPoolExecutor(len(EXPECTED)) as pool:
        assert dict(pool.map(play, EXPECTED)) == EXPECTED
