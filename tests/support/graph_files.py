"""Save the text of a graph under the suffix that a user would give it."""

from roamcheck.checker.graphs.readers.reading import read_topology

SUFFIXES = {"{": ".json", "<": ".graphml", "graph [": ".gml"}  # by the start of the text


def save(text, folder, encoding="utf-8"):
    suffix = next((SUFFIXES[start] for start in SUFFIXES if text.startswith(start)), "")
    path = folder / f"site{suffix}"
    path.write_bytes(text.encode(encoding))
    return path


def read_saved(text, folder, encoding="utf-8"):
    return read_topology(save(text, folder, encoding))
