"""Brokers and a client that carry real events with the checked protocol, mft-pubsub-r.

`router.py` calls the protocol's handlers, and `link.py` its acknowledged-link layer. The handlers
treat event and filter names as opaque, so `content.py` uses each one's JSON text as its name.
"""

from .client import BrokerError, Client, EventsLost
from .content import Event

__all__ = ["BrokerError", "Client", "Event", "EventsLost"]
