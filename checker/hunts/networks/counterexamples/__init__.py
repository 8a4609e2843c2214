"""Shrink a failing run, and replay it with `fire`.

The fast path is a second way to execute a model, so nothing is reported on its word alone. An edit
is kept only if its run fails alike (`shrinking.py`), and a verdict needs the compiled model to
follow the result (`translation.py`) and to fail too (`confirmation.py`).
"""
