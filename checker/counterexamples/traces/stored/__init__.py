"""Write and read trace files, including files that earlier releases wrote.

A file stores *digests* (hashes) of each state, which a replay compares.
"""
