"""Let a subscriber reconnect before its broker has noticed that the old connection has ended.

Normally, the checker lets a link come up again only after both ends have noticed its failure. With
`kinds="reconnect"`, the user's broker gets a subclass, `LateEnds`, which works around that rule.
Other models avoid its cost.

`LateEnds` notices the failure, but hides it and the undelivered messages from the user's code. A
later step, `hear_of_end`, passes them on. That step must eventually happen, and the network does
not count as settled before then.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Any

from roamcheck.model.network import Change
from roamcheck.nodes.interface import LATER

from .environment import World
from .nodes import Broker, require_done

ATTRIBUTES = "_truly_attached", "_unheard_ends"  # named so that no protocol has them too


def hear_of_end(broker: str, subscriber: str, environment: World) -> Change:
    """Tell a broker that a subscriber's old connection has ended.

    The broker defers this step unless `LateEnds` is holding back such an end.
    """
    return Change(tells=[(broker, ("ended", subscriber))])


@lru_cache  # so that the networks of all random runs share one class
def with_late_ends(base: Any) -> type[Broker]:
    class LateEnds(base):  # type: ignore[misc]
        __not_shown__ = (*base.__not_shown__, *ATTRIBUTES)

        def _construct(self, *args: Any, **keywords: Any) -> Any:
            result = super()._construct(*args, **keywords)
            self._truly_attached: list[str] = []
            # By subscriber, the undelivered messages of each dead connection, the oldest first.
            self._unheard_ends: dict[str, list[list[Any]]] = {s: [] for s in self.subscribers}
            return result

        def link_up(self, other: str) -> None:
            if other in self.subscribers:
                self._truly_attached = sorted([*self._truly_attached, other])
                self._set_links([name for name in self._links if name != other])
            super().link_up(other)

        def link_down(self, other: str) -> None:
            if other not in self.subscribers:
                super().link_down(other)
            elif other in self._truly_attached:  # otherwise the link dates from before a crash
                self._truly_attached.remove(other)
                self._unheard_ends[other].append([])

        if hasattr(base, "returned"):

            def returned(self, other: str, message: Any) -> Any:
                if not self._unheard_ends.get(other):
                    return super().returned(other, message)
                self._unheard_ends[other][-1].append(message)
                return None

        def receive(self, sender: str | None, message: Any) -> Any:
            if sender is not None or message[0] != "ended":
                return super().receive(sender, message)
            other = message[1]
            if not self._unheard_ends[other]:
                return LATER
            undelivered = self._unheard_ends[other].pop(0)
            if other in self._truly_attached or self._unheard_ends[other]:
                # The subscriber stays in `clients`, which tells the protocol that only an old
                # connection has ended.
                require_done("on_link_down", self.on_link_down(other))
            else:
                super().link_down(other)
            for each in undelivered:
                require_done("returned", super().returned(other, each))
            return None

    LateEnds.__name__ = base.__name__
    return LateEnds
