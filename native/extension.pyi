"""The types of extension.pyx and the files that it includes."""

from collections.abc import Callable, Iterable
from types import FrameType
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

# guards.pxi
class HookFilter:
    def __init__(
        self,
        hook: Callable[[FrameType, str, Any], None],
        executed: dict[int, Any],
        cached: dict[int, Any],
        names: frozenset[str],
    ) -> None: ...
    def __call__(self, frame: FrameType, event: str, argument: Any) -> None: ...

def install_hook(hook: Callable[[FrameType, str, Any], object] | None) -> None: ...
def touched_watches(watches: Iterable[Any], unset: object) -> list[Any]: ...
