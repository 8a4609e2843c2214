"""How values read, and the changes that a step makes to them."""
