"""A released import path of `roamcheck.nodes.violation`."""

from roamcheck.nodes.violation import Violation

__all__ = ["Violation"]
