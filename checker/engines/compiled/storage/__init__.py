"""Where a search keeps its states and edges: in memory, or spilled to disk."""
