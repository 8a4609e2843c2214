"""The options that several commands share, and their conversion to arguments of the API."""
