"""Hypothesis example counts that follow the active profile (see conftest.py)."""

from hypothesis import settings


def examples(percent, **options):
    """Return settings with `percent` percent of the profile's `max_examples`."""
    return settings(max_examples=max(1, settings().max_examples * percent // 100), **options)
