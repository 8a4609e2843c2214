"""Trace pages and the interactive explorer.

`network_view.py` and `pubsub_view.py` turn a trace into a protocol-independent `TraceView`.
`chart.py` draws it as a message sequence chart, and `page.py` embeds that in a self-contained HTML
page. `server.py` serves such a page for every execution that the user steps through.
"""
