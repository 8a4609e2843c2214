"""Re-exports `Violation`, so that imports written for older releases still work."""

from roamcheck.nodes.violation import Violation

__all__ = ["Violation"]
