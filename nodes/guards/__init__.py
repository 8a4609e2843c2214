"""The *purity guards*: they refuse code that reads or changes anything but its node and input.

In `nodes/`, "guard" is short for this. A step's guard is something else: its enabling condition.

A *watch* is a shallow copy of one object outside the nodes. A *stub* replaces a function during a
node's steps, and gets the node as an extra first argument. The *barrier* is the guard that stops a
check from changing the outside world.
"""
