"""What a user can ask, and which options each question takes.

The command line, Python and pytest would drift apart if each worked out for itself what the user
has asked for. So each kind of *question* is a frozen dataclass whose fields are its options, and
`asking.question_from` alone chooses the kind and refuses what does not fit it. An *entry* is a
verb, such as `check`, at one of those three *doors*. Its flags or keywords are the fields of the
kinds that it can ask, so a new field reaches them all.

Every run of pytest reads the fields, so the kinds import what answers them only inside methods.
"""
