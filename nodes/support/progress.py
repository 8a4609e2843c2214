"""Tells the watchdog that programs are making progress, so that it need not look at their stacks.

A sample refers to frames, and so may delay the finalizer of a variable that a program drops.
"""

from __future__ import annotations


class Progress:
    steps = 0  # that programs have begun in this process


PROGRESS = Progress()
