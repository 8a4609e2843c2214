"""What is decided once the graph is known: quiescence, termination and liveness."""
