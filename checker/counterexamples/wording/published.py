"""Recognize and format the messages and nodes of the bundled publish/subscribe protocols.

The imports of `roamcheck.spec` are deferred, so that checking a user's own model never loads it.
"""

from __future__ import annotations

import sys
from typing import Any

from roamcheck.nodes import module_roles as roles
lazy from roamcheck.model.papers.encoding import to_data
lazy from roamcheck.spec.messages import KINDS, Unparsed, describe
lazy from roamcheck.spec.own import OWN_KINDS
lazy from roamcheck.spec.state import Broker, Publisher, Subscriber


def message_kind(value: object) -> str | None:
    """Return the kind of a message, such as "SUB", or None if the value is no such message.

    The messages are those of the bundled protocols, and those that a user's variant of them
    declares.
    """
    if type(value).__module__ != roles.PAPER_MESSAGES:
        if roles.VARIANT_MESSAGES not in sys.modules:  # then no variant has declared a message
            return None
        return OWN_KINDS.get(type(value))
    return value.kind if type(value) is Unparsed else KINDS.get(type(value))


def message_text(message: Any) -> str:
    return describe(message)


def message_data(message: Any) -> Any:
    return to_data(message)


def is_published_node(value: object) -> bool:
    """Return whether the value is a broker, subscriber or publisher of a published protocol."""
    # Compare module names first, so that other models never import `roamcheck.spec.state`.
    if all(base.__module__ != roles.PAPER_STATE for base in type(value).__mro__):
        return False
    return isinstance(value, Broker | Subscriber | Publisher)
