"""The types of extension.pyx and the files that it includes."""

SOURCE_DIGEST: int
