"""Where a search keeps its states and edges: in memory, spilled to disk, or in a checkpoint."""
