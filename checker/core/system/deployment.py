"""What `run` and `check-logs` need of a system, whose nodes then talk over real sockets."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator
from typing import TYPE_CHECKING

from .system import (
    System,
)

if TYPE_CHECKING:
    from roamcheck.model.runtime.log import NodeConfig


class Deployment(ABC):
    """What `run`, `serve` and `validate` need to know about a system."""

    @abstractmethod
    def node_configs(self, mutant: str | None = None) -> dict[str, NodeConfig]:
        """Return what each node's process needs. `mutant` is NAME or NAME@NODE."""

    @property
    @abstractmethod
    def tolerates_loss(self) -> bool:
        """Whether `run` may drop messages."""

    @property
    def subscribers(self) -> tuple[str, ...]:
        """The nodes whose received events `run` reports."""
        return ()

    @abstractmethod
    def allowing_losses(self, count: int) -> System:
        """Return the system with a budget of at least `count` lost messages."""

    @abstractmethod
    def log_manifest(self) -> tuple[str, str]:
        """Return the name and text of the file that identifies the model in a log folder."""

    @abstractmethod
    def alternatives(self) -> Iterator[tuple[str, System]]:
        """Yield variants that differ in one assumption, likeliest first, with the difference."""
