"""Tell whether a node class is a `Program`, which runs asyncio code, or a plain node class."""

from roamcheck.nodes.runtime import PLAIN_RUNTIME, runtime_of
from roamcheck.nodes.support.class_caches import class_cache

# The attributes that `Program` keeps for itself. Add new names at the end: state digests in traces
# identify the first three by position, and leave out the rest.
OWN_ATTRIBUTES = ("_loop", "_settings", "_overlaps")


def is_program_class(kind: object) -> bool:
    """Return `issubclass(kind, Program)`, without importing `Program`, which would be circular."""
    return runtime_of(kind) is not PLAIN_RUNTIME


is_program_type = class_cache(is_program_class)  # cached for use in every step; takes only classes
