"""Read the association logs of `sweep --mobility`. Each row says that a node joins a broker.

This is the input of trace-driven simulation: recorded moves replace a random mobility model. Our
logs have no positions or signal strengths, only who joins which broker, and when.

`rows.py` reads the table, and `timelines.py` turns its rows into a tree and moves. Neither guesses:
a log that can mean two things is refused, with the line and the remedy.
"""
