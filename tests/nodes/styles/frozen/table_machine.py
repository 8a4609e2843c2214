"""Opening and closing a connection, from a table of transitions between enums."""

from dataclasses import dataclass
from enum import Enum, IntEnum
from types import MappingProxyType
from roamcheck import Inject, Network

State = IntEnum("State", "CLOSED SYN_SENT SYN_RECEIVED OPEN")
Event = Enum("Event", ["CONNECT", "SYN", "SYN_ACK", "ACK"])

TABLE = MappingProxyType(
    {
        (State.CLOSED, Event.CONNECT): (State.SYN_SENT, [Event.SYN]),
        (State.CLOSED, Event.SYN): (State.SYN_RECEIVED, [Event.SYN_ACK]),
        (State.SYN_SENT, Event.SYN): (State.SYN_RECEIVED, [Event.ACK]),
        (State.SYN_SENT, Event.SYN_ACK): (State.OPEN, [Event.ACK]),
        (State.SYN_RECEIVED, Event.ACK): (State.OPEN, []),
    }
)


@dataclass(frozen=True)
class End:
    peer: str
    state: State = State.CLOSED

    def receive(self, _, event):
        state, out = TABLE.get((self.state, event), (self.state, []))
        return End(self.peer, state), [(self.peer, e) for e in out]


def in_state(state):
    return lambda left, right: left.state == right.state == state


def model():
    return Network(
        {"left": End("right"), "right": End("left")},
        moves=[Inject(end, Event.CONNECT) for end in ("left", "right")],
        leads_to=[(lambda left: left.state is State.SYN_SENT, in_state(State.OPEN))],
        sometimes=[in_state(State.SYN_RECEIVED)],
    )
