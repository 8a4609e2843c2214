"""An old import path of `roamcheck.checker.hunts`, kept so that users' code still works."""
