"""Execute a model one random step at a time, as plain Python does.

`executor.py` and `networks.py` run a model on objects that are never frozen (`live_nodes.py`), and
call its properties directly (`properties.py`). `structure.py` compares such an object with a thawed
one. They know nothing of any engine. The audit checks a search with them, and `search` samples.
"""
