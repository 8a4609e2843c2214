"""Trace validation: decide whether the logs of running nodes are an execution of the model.

Each log orders only its own node's events. `best_first` looks for an interleaving that the model
allows, and places the steps that no log records. `selection` picks the steps to try, and `matching`
compares one step with log lines. `validation` checks the properties, and `violations` decides if
a violation depends on where the unlogged faults are placed.
"""
