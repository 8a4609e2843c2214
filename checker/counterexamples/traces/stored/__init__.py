"""Write and read trace files, including files that earlier releases wrote."""
