"""Deprecated import path of `roamcheck.app.cli.main`, used by `spark-submit` scripts."""

from warnings import warn

from roamcheck.app.cli import main

__all__ = ["main"]

warn(
    "roamcheck.checker.cli is deprecated; import main from roamcheck.app.cli",
    DeprecationWarning,
    stacklevel=2,
)
