"""Plan and run sweeps of random runs (*hunts*), in which each seed draws its own network."""
