"""List the assumptions that a model can make about its links, such as whether radio is reliable.

A *world* is a named set of these assumptions, which `--world` selects.
"""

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
