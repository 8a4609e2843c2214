"""Files and folders that outlive a process: atomic writes, format markers and resumption.

An output replaces a file only if the content shows that roamcheck wrote it. `outputs.py` decides
that for the paths that a user names, and `generated.py` for the files that roamcheck names itself.
"""
