"""A dict of the nodes in one state of a trace, which prints each node's attributes."""

from collections.abc import Mapping
from typing import Any

from roamcheck.checker.counterexamples.wording.readable import readable_repr


class ShownNodes(dict[str, Any]):
    """Node objects by name. A node without its own `__repr__` prints as its snapshot does."""

    def __init__(self, live: Any = (), frozen: Mapping[str, Any] | None = None) -> None:
        super().__init__(live)
        self._frozen = frozen or {}

    def __repr__(self) -> str:
        def text(name: str, node: object) -> str:
            if type(node).__repr__ is not object.__repr__:
                return repr(node)
            return readable_repr(self._frozen.get(name, node))

        items = (f"{name!r}: {text(name, node)}" for name, node in self.items())
        return f"{{{', '.join(items)}}}"

    def __reduce__(self) -> tuple[Any, ...]:
        return dict, (dict(self),)  # pickling `_frozen` would pickle the whole model
