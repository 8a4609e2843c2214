"""A released import path of `roamcheck.checker.hunts.result`."""

from roamcheck.checker.hunts.result import *  # noqa: F403
