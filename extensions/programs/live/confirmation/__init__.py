"""Confirm a failure from a fast run of asyncio programs, and turn it into a trace.

Fast runs use live objects, with no checks of determinism. So their steps are taken again on the
guarded model.

A liveness property that stayed unmet for long is only suspected to fail, unless a cycle shows that
it always will stay unmet.
"""
