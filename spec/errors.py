"""A released import path of `roamcheck.nodes.errors`."""

from roamcheck.nodes.errors import *  # noqa: F403
