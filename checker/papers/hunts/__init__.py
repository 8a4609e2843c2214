"""Test the papers' publish/subscribe protocols, or a user's variant, with many random runs.

Such a test is a *hunt*, and each run has its own seed and its own network of brokers. The
exhaustive checker first compiles every step that could ever happen, and 32 brokers have thousands.
A hunt avoids that: it draws a network (`drawing.py`) and updates its state in place (`network.py`).
Only a failing run is shrunk and compiled into a small model, where a replay confirms the failure.
"""
