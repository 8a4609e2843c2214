"""The *purity guards*: they refuse code that reads or changes anything but its node and input.

In `nodes/`, "guard" is short for this. A step's guard is something else: its enabling condition.
"""
