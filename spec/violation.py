"""The public import path of `Violation`."""

from roamcheck.nodes.violation import Violation

__all__ = ["Violation"]
