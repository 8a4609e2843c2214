"""Take a step as `fire` would, without compiling the model.

`launcher.py` starts a `RunningNetwork`, which takes the steps that it is given. No rule of the
model is stated here: `actions.py` finds the compiler's own action for each step.
"""
