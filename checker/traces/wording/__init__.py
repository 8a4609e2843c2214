"""How a trace reads: its steps, the changes that they make, and their values."""
