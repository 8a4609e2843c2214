"""The closing handshake of the unmodified `websockets` library: pip install websockets.

Either side may send a few pings or texts, and may close at any time. The connection starts open.
"""

from websockets.frames import Opcode
from websockets.protocol import Protocol, Side, State

from roamcheck import Network, Node

EOF = b""  # how the library asks to half-close the TCP connection
NORMAL_CLOSURE = 1000


class Endpoint(Node):
    stubs = {
        "secrets.token_bytes": lambda node, size: bytes(size),  # a frame's mask
        "uuid.uuid4": lambda node: None,  # the connection's id in logs
    }

    def __init__(self, side, peer, frames):
        self.protocol = Protocol(side)
        self.peer = peer
        self.frames_left = frames

    def actions(self):
        if self.protocol.state is not State.OPEN:
            return []
        return ["close", "ping", "text"] if self.frames_left else ["close"]

    def act(self, action):
        if action == "close":
            self.protocol.send_close(NORMAL_CLOSURE)
        else:
            self.frames_left -= 1
            send = self.protocol.send_ping if action == "ping" else self.protocol.send_text
            send(b"x")
        self.flush()

    def receive(self, sender, data):
        if data == EOF:
            self.protocol.receive_eof()
        else:
            self.protocol.receive_data(data)
        self.protocol.events_received()  # unread events would accumulate in the state
        if self.protocol.parser_exc:  # the library stores errors instead of raising them
            raise self.protocol.parser_exc
        self.flush()

    def flush(self):
        for data in self.protocol.data_to_send():
            self.send(self.peer, data)


def closing(client, server):
    return any(end.protocol.state is not State.OPEN for end in (client, server))


def closed(client, server):
    return client.protocol.close_code == server.protocol.close_code == NORMAL_CLOSURE


def describe_frame(data):
    return "EOF" if data == EOF else Opcode(data[0] & 0x0F).name


def websocket_close(frames=2):
    nodes = {
        "client": Endpoint(Side.CLIENT, "server", frames),
        "server": Endpoint(Side.SERVER, "client", frames),
    }
    return Network(nodes, leads_to=[(closing, closed)], describe=describe_frame)
