"""Define the options that the command line, the Python API and pytest have in common.

These three *interfaces* would drift apart if each interpreted options by itself. So each *kind* of
request (a *question*), such as an exhaustive check, is a frozen dataclass whose fields are its
options. Every interface derives its flags or keywords from those fields (`entries.py`).
`asking.question_from` alone chooses the kind, and refuses options that do not fit. A command that
has only one kind, such as `run` or `simulate`, builds it directly.

Every pytest run imports these classes. To keep that fast, their imports of the core and of the
features are `lazy`.
"""
