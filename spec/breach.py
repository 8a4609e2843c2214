"""Deprecated import path of `roamcheck.spec.violation.Violation`."""

from warnings import warn

from .violation import Violation as Breach

__all__ = ["Breach"]

warn(
    "roamcheck.spec.breach is deprecated; import Violation from roamcheck.spec.violation",
    DeprecationWarning,
    stacklevel=2,
)
