"""State graphs as arrays: recording their edges, and finding components and quiescent states."""
