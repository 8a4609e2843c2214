"""Keeps old imports of `Breach` working. It is now `roamcheck.nodes.violation.Violation`."""

from warnings import warn

from roamcheck.nodes.violation import Violation as Breach

__all__ = ["Breach"]

warn(
    "roamcheck.spec.breach is deprecated; import Violation from roamcheck.nodes.violation",
    DeprecationWarning,
    stacklevel=2,
)
