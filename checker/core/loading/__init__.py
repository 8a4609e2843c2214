"""Import a user's model from its files, and keep its code in check while it runs."""
