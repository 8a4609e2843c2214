"""The compiled loops of the search, and nothing else.

No module here imports another one of roamcheck from outside this folder, but for the hash in
`compiling`.  So the folder's sources are all that the machine code depends on.
"""
