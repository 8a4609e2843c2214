"""Installation instructions for the optional dependencies."""

from typing import Literal


def install_hint(extra: Literal["guides", "spark"]) -> str:
    """Return how to install an extra. It names a path, because roamcheck is not on PyPI."""
    return f"run pip install '.[{extra}]' in roamcheck's source folder"
