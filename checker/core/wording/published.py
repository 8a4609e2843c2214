"""Recognize the values of the published protocols, whose modules a user's model never loads."""

from __future__ import annotations

import sys
from typing import Any


def message_kind(value: object) -> str | None:
    """Return the kind of a bundled or a variant's message, such as "SUB", or else None."""
    if type(value).__module__ != "roamcheck.spec.messages":
        if "roamcheck.spec.own" not in sys.modules:  # then no variant has declared a message
            return None
        from roamcheck.spec.own import OWN_KINDS, Unparsed

        return value.kind if type(value) is Unparsed else OWN_KINDS.get(type(value))
    from roamcheck.spec.messages import KINDS

    return KINDS.get(type(value))


def message_text(message: Any) -> str:
    from roamcheck.spec.messages import describe

    return describe(message)


def message_data(message: Any) -> Any:
    from roamcheck.model.papers.encoding import to_data

    return to_data(message)


def is_published_node(value: object) -> bool:
    """Return whether the value is a broker, subscriber or publisher of a published protocol."""
    # Test the module's name first, so that other models never import it.
    if all(base.__module__ != "roamcheck.spec.state" for base in type(value).__mro__):
        return False
    from roamcheck.spec.state import Broker, Publisher, Subscriber

    return isinstance(value, Broker | Subscriber | Publisher)
