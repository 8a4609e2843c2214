"""A publish/subscribe service for real applications: brokers, and a client for them.

The brokers run mft-pubsub-r, the repaired protocol that roamcheck checks. `router.py` calls the
protocol's handlers, and `link.py` its acknowledgement layer. The handlers treat an event or a
filter as an opaque name, so `content.py` passes the whole JSON text as that name. `store.py` keeps
them on disk, and `retention.py` bounds them.

A *probe* is a message that visits every reachable broker, and each replies with an *echo*. A *loss
report* is a special event that tells a subscriber how many events were dropped. The *peers file*
lists the brokers' addresses, and the tree that connects them.
"""

from .client import BrokerError, Client, EventsLost
from .content import Event

__all__ = ["BrokerError", "Client", "Event", "EventsLost"]
