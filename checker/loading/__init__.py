"""Turn a target, such as a file name or a `Network`, into a `System`. Start at `loader.py`."""
