"""How the steps of programs read in a trace.

A step is shown as a *headline*, with a `SlotChange` for each line below. Its `consumed` is its
message or timer. Its `events` are (node, event, arguments): "served" has a request as its argument,
and "receive" the sender and the message. A "notice" step tells a node that a connection has ended,
and "deliver ended" delivers what was left on one.

An *end* is (node, peer, the node's number for a connection). Nodes reuse those numbers, so
`names_before` and `names_after` translate an end into its connection's name in the whole trace.
"""
