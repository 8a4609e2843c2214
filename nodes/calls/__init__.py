"""Run a node's event handler once for each iteration order of its sets, and parse its result."""
