"""Run the checked handlers as real processes, driven by TCP connections and timers.

The code is protocol independent. A driver (`driver.py`) chooses the model's moves and sends each
node (`node.py`) its part in them over a control connection (`cluster.py`). A node calls its
handlers from `event_loop.py`. What differs between the transports is in `link_node.py`,
`tcp_node.py` and `tcp_cluster.py`. `broker/` is a publish/subscribe service for applications.
"""
