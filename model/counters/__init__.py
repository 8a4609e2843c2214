"""Mark and renumber the counters in states, and prove that a growing cycle repeats."""
