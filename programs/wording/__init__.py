"""How the steps of programs read in a trace."""
