"""An old import path of `roamcheck.checker.hunts.result`, kept so that users' code still works."""

from roamcheck.checker.hunts.result import *  # noqa: F403
