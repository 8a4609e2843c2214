"""Import a user's model from its files, pass it its parameters, and stop its code if it hangs."""
