"""What a search can conclude about each property, and how much it covered."""
