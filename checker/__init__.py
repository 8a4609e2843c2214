"""The explicit-state model checker: search engines, verdicts, traces and their files.

`loader.load` turns a target into a `System`. `check.check_system` explores it breadth first with
one of the `engines`, replays each counterexample, and returns a `Result`. Code that is specific to
the published protocols is in `pubsub`. Nothing here prints; `app` does that.
"""
