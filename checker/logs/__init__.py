"""Trace validation: decide whether the logs of running nodes are an execution of the model.

Each log orders only its own node's events. `search` looks for an interleaving that the model
allows, `matching` compares one step with log lines, and `validation` checks the properties.
For a network with faults, TCP or time, `fault_search` also places the unlogged steps, and
`evidence` decides whether a violation depends on where.
"""
