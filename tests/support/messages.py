"""Shorthand constructors for protocol messages."""

from roamcheck.spec.messages import Numbered, SubscriberId, Turn


def turn_message(*subscribers: str, t: int = 1) -> Turn:
    """Build a TURN for subscribers that all attached with sequence number t."""
    return Turn(tuple(Numbered(SubscriberId(s), t) for s in subscribers))
