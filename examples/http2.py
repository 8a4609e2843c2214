"""An HTTP/2 client and server, each with an unmodified `h2` connection: pip install h2.

The applications use only h2's public interface, and only on streams that its events have left
open. Besides requests and responses, each may take a bounded number of the actions in `EXTRAS`.
Every write arrives whole and in order. Priorities, trailers and GOAWAY are not modelled.
"""

from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.settings import SettingCodes
from hyperframe.frame import Frame

from roamcheck import Network, Node

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
HEADER_SIZE = 9
CONNECTION = 0  # the stream id of frames that concern the whole connection
REQUEST = [(":method", "GET"), (":scheme", "https"), (":authority", "example"), (":path", "/")]
RESPONSE = [(":status", "200")]
EXTRAS = (
    "reset",  # cancel a stream
    "window",  # enlarge a stream's receive window
    "data",  # send one byte
    "flood",  # send until the window is used up
    "push",  # promise another response (server only)
    "nopush",  # set ENABLE_PUSH to 0
    "shrink",  # set INITIAL_WINDOW_SIZE to 0
)


class Endpoint(Node):
    """One side of the connection. An action is a pair of a verb and a stream id."""

    def __init__(self, peer, requests, allowed, extras, eager):
        self.h2 = H2Connection(H2Configuration(client_side=self.name == "client"))
        self.peer = peer
        self.allowed = allowed
        self.requests_left = requests
        self.extras_left = extras
        self.is_ready = eager
        self.unanswered = set()  # streams that still need response headers
        self.writable = set()
        self.readable = set()

    def start(self):
        self.h2.initiate_connection()
        self.flush()

    def actions(self):
        if not self.is_ready:
            return []
        verbs = ["request", "respond", "end", *(self.allowed if self.extras_left else ())]
        return [(verb, stream) for verb in verbs for stream in sorted(self.streams_for(verb))]

    def streams_for(self, verb):
        """Return the streams on which the application may use `verb` now."""
        h2 = self.h2
        match verb:
            case "request" if self.requests_left:
                return [h2.get_next_available_stream_id()]
            case "respond":
                return self.unanswered
            case "end":
                return self.writable
            case "reset":
                return self.unanswered | self.writable | self.readable
            case "window":
                return self.readable
            case "data" | "flood":
                return [n for n in self.writable if h2.local_flow_control_window(n) > 0]
            case "push" if self.name == "server" and h2.remote_settings.enable_push:
                return [n for n in self.unanswered | self.writable if n % 2]  # the client's streams
            case "nopush" | "shrink":
                return [CONNECTION]
        return []

    def act(self, action):
        verb, stream = action
        h2 = self.h2
        if verb in EXTRAS:
            self.extras_left -= 1
        match verb:
            case "request":
                h2.send_headers(stream, REQUEST)
                self.requests_left -= 1
                self.writable.add(stream)
                self.readable.add(stream)
            case "respond":
                h2.send_headers(stream, RESPONSE)
                self.unanswered.remove(stream)
                self.writable.add(stream)
            case "end":
                h2.end_stream(stream)
                self.writable.remove(stream)
            case "reset":
                h2.reset_stream(stream)
                self.forget(stream)
            case "window":
                h2.increment_flow_control_window(1, stream)
            case "data":
                h2.send_data(stream, b"x")
            case "flood":
                while (window := h2.local_flow_control_window(stream)) > 0:
                    h2.send_data(stream, b"x" * min(window, h2.max_outbound_frame_size))
            case "push":
                promised = h2.get_next_available_stream_id()
                h2.push_stream(stream, promised, REQUEST)
                self.unanswered.add(promised)
            case "nopush":
                h2.update_settings({SettingCodes.ENABLE_PUSH: 0})
            case "shrink":
                h2.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 0})
        self.flush()

    def receive(self, sender, data):
        for event in self.h2.receive_data(data):
            match event:
                case events.SettingsAcknowledged():
                    self.is_ready = True
                case events.RequestReceived():
                    self.unanswered.add(event.stream_id)
                    self.readable.add(event.stream_id)
                case events.PushedStreamReceived():
                    self.readable.add(event.pushed_stream_id)
                case events.DataReceived() if event.flow_controlled_length:
                    self.h2.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
                case events.StreamEnded():
                    self.readable.discard(event.stream_id)
                case events.StreamReset():
                    self.forget(event.stream_id)
        self.flush()

    def forget(self, stream):
        for streams in (self.unanswered, self.writable, self.readable):
            streams.discard(stream)

    def flush(self):
        if data := self.h2.data_to_send():
            self.send(self.peer, bytes(data))


def window_reopens(endpoint: Endpoint):
    assert endpoint.h2.outbound_flow_control_window > 0, "the connection can send no more data"


def describe_frames(data):
    """Return each frame's type, stream and flags, such as "Data(1, END_STREAM)"."""
    data = data.removeprefix(PREFACE)
    frames = []
    while data:
        frame, length = Frame.parse_frame_header(data[:HEADER_SIZE])
        details = [str(frame.stream_id), *(f for f in ("ACK", "END_STREAM") if f in frame.flags)]
        frames.append(f"{type(frame).__name__.removesuffix('Frame')}({', '.join(details)})")
        data = data[HEADER_SIZE + length :]
    return " ".join(frames)


def parse_extras(text):
    verbs = () if text in ("none", None) else tuple(text.split("+"))
    if not set(verbs) <= set(EXTRAS):
        raise ValueError(f"expected none, or any of {'+'.join(EXTRAS)}; got {text!r}")
    return verbs


def http2(requests=1, client="reset+window", server="reset+window", extras=1, eager=False):
    """Let each side take up to `extras` of the actions that `client` and `server` name.

    An application waits until its first SETTINGS frame is acknowledged, unless it is `eager`.
    """
    nodes = {
        "client": Endpoint("server", requests, parse_extras(client), extras, eager),
        "server": Endpoint("client", 0, parse_extras(server), extras, eager),
    }
    return Network(nodes, when_quiescent=[window_reopens], describe=describe_frames)
