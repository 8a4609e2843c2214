"""The three ways to use roamcheck: from Python, as a command, and in pytest.

The files here are the Python API; begin with `api.py`. `cli/` is the command, and `testing/` the
pytest plugin. `pages/` renders results as HTML for all three. No other package imports `cli/`.
"""
