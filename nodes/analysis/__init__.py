"""What source and bytecode tell about a function without running it, and whose code it is."""
