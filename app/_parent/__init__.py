"""roamcheck: can a protocol go wrong whose nodes, links and brokers move?

A protocol is what its nodes do; `roamcheck.spec.node` says what a node is.  One file with nodes, a
`Network` and plain functions as questions is all that there is to write:

    roamcheck check mine.py
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from roamcheck.model.network import ALL as ALL
    from roamcheck.model.network import Change as Change
    from roamcheck.model.network import Crash as Crash
    from roamcheck.model.network import LinkDown as LinkDown
    from roamcheck.model.network import LinkUp as LinkUp
    from roamcheck.model.network import Move as Move
    from roamcheck.model.network import Net as Net
    from roamcheck.model.network import Network as Network
    from roamcheck.model.network import Restart as Restart
    from roamcheck.model.network import Tell as Tell
    from roamcheck.model.network import Walk as Walk
    from roamcheck.spec.node import LATER as LATER
    from roamcheck.spec.node import Answer as Answer
    from roamcheck.spec.node import Close as Close
    from roamcheck.spec.node import Note as Note
    from roamcheck.spec.node import Open as Open
    from roamcheck.spec.node import Sends as Sends

__version__ = "0.2.0"  # as in pyproject.toml: a test holds the two equal

WORDS = {
    **dict.fromkeys(("LATER", "Answer", "Close", "Note", "Open", "Sends"), "roamcheck.spec.node"),
    **dict.fromkeys(
        (
            "ALL",
            "Change",
            "Crash",
            "LinkDown",
            "LinkUp",
            "Move",
            "Net",
            "Network",
            "Restart",
            "Tell",
            "Walk",
        ),
        "roamcheck.model.network",
    ),
}

__all__ = ["__version__", *WORDS]


def __getattr__(name: str) -> Any:
    """The words of a network, loaded when they are used."""
    if name not in WORDS:
        raise AttributeError(f"module 'roamcheck' has no attribute {name!r}")
    return getattr(import_module(WORDS[name]), name)
