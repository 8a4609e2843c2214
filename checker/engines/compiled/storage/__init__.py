"""External-memory search: keep a search's states and edges in memory, or spill them to disk.

The visited set is a hash table in shards. Duplicate detection is delayed, as in disk-based Murphi:
the successors of a whole batch are looked up together, so a spilled shard is loaded once for all.
New states still get the ids that a sequential search would give them.
"""
