"""Run one check by explicit-state model checking: build a model, search it, confirm the result.

Unlike SPIN or TLC, we search the user's own Python code, and not a modelling language. So the
model is built again if running that code reveals more about it, each counterexample is replayed,
and a verdict `holds` is compared with random runs on ordinary objects. Start at `check.py`.
"""
