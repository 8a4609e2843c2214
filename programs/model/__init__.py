"""What programs add to the compiled model: their nodes, streams, joined writes and patience."""
