"""Turn the steps of asyncio programs into the readable text of a counterexample.

A step is printed as a headline, with one `SlotChange` for each line below it. `step.consumed` is
the message or timer that the step handles. `step.events` lists what happens in it, as tuples (node,
event, arguments). For example, "receive" means that a node gets a message, and "served" that the
network carries out a node's request.

Each node numbers its connections, and reuses the numbers. So a step's `names_before` and
`names_after` give each connection a name that is unique in the trace.
"""
