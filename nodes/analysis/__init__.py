"""Find out what the user's code does, mostly from its source and bytecode, and who wrote it."""
