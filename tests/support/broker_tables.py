"""Write the tables of a broker as short texts."""

from typing import Any

from roamcheck.spec.messages import Entry, Timestamp


def entries(text: str = "") -> Any:
    """R_i from "f1 b2 s1, …"."""
    return tuple(sorted(Entry(*entry.split()) for entry in text.split(", ") if entry))


def stamps(**known: tuple[int, int]) -> Any:
    """T_i from s1=(t, h), …"""
    return tuple(sorted((s, Timestamp(*stamp)) for s, stamp in known.items()))


def waiting(**queues: str) -> Any:
    """Q_i from s1="e1 e2", …"""
    return tuple(sorted((s, tuple(events.split())) for s, events in queues.items()))
