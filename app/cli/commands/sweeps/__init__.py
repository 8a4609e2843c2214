"""The commands `sweep` and `report`, and what they print for each kind of sweep."""
