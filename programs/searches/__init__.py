"""What proposes runs of programs: random runs, deviations, and the commands that combine them."""
