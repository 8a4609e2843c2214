"""The subcommands. Each parses its options, calls the checker and prints the result."""
