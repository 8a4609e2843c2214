"""Decide whether the logs of real nodes could have come from the model (trace validation).

As in trace validation for TLA+, a search of the model fills in what the logs leave out. Ours needs
no merged log, and no mapping from code to specification, since both run the same handlers.

Each log orders only its own node's events. `best_first` looks for an interleaving that the model
allows, and inserts the steps that no log records, such as message losses. `selection` picks the
steps to try, and `matching` compares one step with log lines. `validation` checks the properties.
`violations` decides whether a violation depends on where the unlogged faults were inserted.

A *greedy* search assumes that the order of different nodes' local steps does not matter.
"""
