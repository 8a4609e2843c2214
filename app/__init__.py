"""The three ways to use roamcheck: from Python, as a command, and in pytest.

The files here are the Python API; begin with `api.py`. `cli/` is the command, and `testing/` the
pytest plugin. All three show their results with `pages/`. Nothing outside `cli/` imports from it.
"""
