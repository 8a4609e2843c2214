"""Tells programs from the plain nodes that may share their network."""

from roamcheck.nodes.runtime import PLAIN_RUNTIME, runtime_of
from roamcheck.nodes.support.class_caches import class_cache

# Append any new one: stored digests have the first three by position, and leave out the rest.
OWN_ATTRIBUTES = ("_loop", "_settings", "_overlaps")


def is_program_class(kind: object) -> bool:
    """As `issubclass(kind, Program)`, for the modules that `Program` itself imports."""
    return runtime_of(kind) is not PLAIN_RUNTIME


is_program_type = class_cache(is_program_class)  # for each step; it takes only classes
