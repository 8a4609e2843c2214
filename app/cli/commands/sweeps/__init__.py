"""The commands `sweep`, which runs many checks as one batch, and `report`, which sums them up."""
