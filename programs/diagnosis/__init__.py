"""Tell why a check of programs does not end."""
