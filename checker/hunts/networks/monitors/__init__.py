"""Judge the properties of a run; begin with `run_monitors.py`.

A monitor changes no node (`lending.py`), and draws nothing from the seed's generator. It may miss a
brief violation in a large network (`invariants.py`), but the result then says so.
"""
