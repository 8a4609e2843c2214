"""Turn the steps of asyncio programs into the readable text of a counterexample.

A step is shown as a *headline*, with one `SlotChange` for each line below it. The step's `consumed`
is the message or timer that it handles. Its `events` are tuples (node, event, arguments). A
"served" event has a request to the network as its argument, and a "receive" event has the sender
and the message. A "notice" step tells a node that a connection has ended. A "deliver ended" step
delivers data that was left on an ended connection.

An *end* of a connection is (node, peer, the node's number for the connection). Nodes reuse those
numbers, so `names_before` and `names_after` map each end to a name that is unique in the trace.
"""
