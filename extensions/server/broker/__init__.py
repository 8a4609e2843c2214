"""A publish/subscribe service for real applications: brokers, and a client for them.

The brokers run mft-pubsub-r, the repaired protocol that roamcheck checks. `router.py` calls the
protocol's handlers, and `link.py` its acknowledgement layer. The handlers treat an event or a
filter as an opaque name, so `content.py` passes the whole JSON text as that name.
"""

from .client import BrokerError, Client, EventsLost
from .content import Event

__all__ = ["BrokerError", "Client", "Event", "EventsLost"]
