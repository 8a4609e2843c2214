"""A released import path of `roamcheck.nodes.interface`."""

from roamcheck.nodes.interface import *  # noqa: F403
