"""Configurations in the ideal world, for which independent state counts and traces exist."""

from functools import partial

from roamcheck.checker.papers.config import make_config

ideal_config = partial(make_config, world="ideal")
