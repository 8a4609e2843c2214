"""Algorithms 1–7 of the technical report TR19, transcribed line by line as pure functions.

TR19 is Amozarrain and Larrea's 2019 report on publish/subscribe. Its algorithms route events
through a tree of brokers while clients and brokers move. `spec/README.md` says which file is which.
`clients.py` and `returns.py` add what the papers describe only in prose.

Functions follow the paper's order and notation: broker `i` handles message `m` from peer `z`. A
handler unpacks `m` into the paper's letters, collects its messages in `sends`, and returns them
with the new broker in a `Reaction`. A tag such as `# l.16` gives a statement's line in the paper,
and `NOT_MODELLED` lists the lines without code. Each ambiguous passage is a named option, called a
reading (`spec/readings.py`).

Edit with care: `checker/papers/coverage/` parses the tags and the first paragraph of each module
docstring. Deliberate bugs (mutants) are planted by matching source text and function names.
"""
