"""The model checker: a general core, and the features around it.

`loader.load` turns a target into a `System`, and `core.check.check_system` explores it with one of
the `engines`. Below these lie `verdicts` and `support`. Each other folder is one feature, which the
core never imports. Nothing here prints; `app` does that.
"""
