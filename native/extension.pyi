"""The types of extension.pyx and the files that it includes."""

from typing import Any

SOURCE_DIGEST: int

# memoized.pxi

class SuccessorLoop:
    def __init__(self, tables: object, never_enabled: object, by_channel: object) -> None: ...
    def successors(self, row: tuple[Any, ...]) -> dict[int, tuple[Any, ...]]: ...

class SearchLoop:
    def __init__(
        self, search: object, never_enabled: object, by_channel: object, pruned: int
    ) -> None: ...
    def fire_steps(self, i: int) -> tuple[list[int], list[int], bool]: ...

# forms.pxi. Their attributes and methods are those of the Python classes that they speed up.
class FreezerCore: ...
class ThawerCore: ...
