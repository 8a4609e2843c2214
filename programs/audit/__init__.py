"""Compare the states that a search has found with real programs that get the same inputs."""
