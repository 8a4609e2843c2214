"""Define the options that the command line, the Python API and pytest have in common.

These three interfaces (*doors*) would drift apart if each interpreted options by itself. So each
kind of request (a *question*), such as an exhaustive check, is a frozen dataclass whose fields are
its options. `asking.question_from` alone chooses the kind, and refuses options that do not fit.

An *entry* is a verb, such as `check`, at one door. Its flags or keywords come from those fields, so
a new field reaches every door.

Every pytest run imports these classes, so they import the checker only inside methods.
"""
