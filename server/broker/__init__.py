"""A publish/subscribe service for real applications: brokers, and a client for them.

The brokers run mft-pubsub-r, the repaired protocol that roamcheck checks. `router.py` calls the
protocol's handlers, and `link.py` calls its layer of acknowledgements. The handlers never look
inside the name of an event or filter, so `content.py` uses the whole JSON text as the name.
"""

from .client import BrokerError, Client, EventsLost
from .content import Event

__all__ = ["BrokerError", "Client", "Event", "EventsLost"]
