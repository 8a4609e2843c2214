"""Trace validation: decide whether the logs of running nodes are an execution of the model.

Each log orders only its own node's events. `search` looks for an interleaving that the model
allows, `matching` compares one step with log lines, and `validation` checks the properties.
"""
