"""The assumptions that can be made about links, and their named sets."""

from collections.abc import Mapping
from typing import Final

ASSUMPTIONS: Final[Mapping[str, tuple[str, ...]]] = {  # allowed values of each [assume] key
    "in-flight": ("returned", "lost", "doubtful"),
    "bounce": ("atomic", "later"),
    "client-links": ("queued", "instant"),
    "radio": ("reliable", "detected", "silent"),
    "notice": ("together", "apart"),
}
WORLDS: Final[Mapping[str, Mapping[str, str]]] = {  # named sets of assumptions, the default first
    "real": {"notice": "apart", "bounce": "later"},
    "ideal": {"notice": "together", "bounce": "atomic"},
}
