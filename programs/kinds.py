"""Tells programs from the plain nodes that may share their network."""

from roamcheck.nodes.runtime import PLAIN_RUNTIME, runtime_of


def is_program_class(kind: object) -> bool:
    """As `issubclass(kind, Program)`, for the modules that `Program` itself imports."""
    return runtime_of(kind) is not PLAIN_RUNTIME
