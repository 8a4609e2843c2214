"""Execute the steps of a random run directly, without compiling the whole model first.

`launcher.py` starts a `RunningNetwork`, which takes the steps that it is given. The semantics are
not duplicated here: `actions.py` looks up the compiler's own implementation of each step.
"""
