"""The engines by name. The core knows only its own, and Spark is loaded when it is asked for."""

from __future__ import annotations

from roamcheck.checker.core.dispatch import TABLED, Engine, ReferenceEngine
from roamcheck.checker.core.support.options import EngineOptions


def engine_named(name: str, options: EngineOptions) -> Engine:
    """Raise UsageError if there is no such engine, or if it does not take these options."""
    options.validate(name)
    if name == "spark":
        from roamcheck.checker.spark.plugin import SparkEngine

        return SparkEngine()
    return ReferenceEngine() if name == "reference" else TABLED
