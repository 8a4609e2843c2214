"""Trace pages and the interactive explorer.

`builder.py` turns a trace into a protocol-independent `TraceView`, with the help of
`network_presenter.py` or `pubsub_presenter.py`. `chart.py` draws the view as a message sequence
chart, and `page.py` embeds that in a self-contained HTML page. `server.py` serves such a page for
every execution that the user steps through in `explorer.py`. `sweeps/page.py` is the report
of a sweep and `sweeps/hunt.py` that of a hunt; in both, `sweeps/causes.py` draws the same charts.
`probability_plot.py` plots probabilities against loss rates.
`notebook.py` shows a chart in a cell.
"""
