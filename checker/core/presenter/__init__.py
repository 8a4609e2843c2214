"""How a network's trace reads, as text and in the formats of other tools."""
