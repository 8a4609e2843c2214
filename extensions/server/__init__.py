"""Run a model's nodes as real processes, with TCP connections and timers.

The nodes run the same handlers as in the checker, for any protocol. In a test run, a separate
process, the *driver* (`driver.py`), chooses the environment's actions, such as breaking a link. It
instructs each node (`node.py`) over a control connection (`cluster.py`). A node calls its handlers
from `event_loop.py`. The transports are in `link_node.py`, `tcp_node.py` and `tcp_cluster.py`.
`broker/` is a publish/subscribe service for applications.
"""
