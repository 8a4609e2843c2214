"""Decide which warnings about unexplored behaviour to give for a model with asyncio programs.

A *hole* is code whose behaviour the checker may miss, such as a use of `os.environ`. Much of that
is simulated for programs. And they use libraries, nearly all of which have hash tables. A warning
for each would bury the few warnings on which the user can act.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from types import CodeType
from typing import Any, override

from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.guards import holes
from roamcheck.nodes.guards.order_holes import OrderRules, hash_uses
from roamcheck.nodes.guards.process_settings import LOGGERS
from roamcheck.nodes.warning_codes import CodedWarning


class ProgramScope(holes.Scope):
    """Selects the warnings for a model whose nodes are all programs.

    Their `os.environ` and finalizers are part of the state.
    """

    @property
    @override
    def closed(self) -> Container[CodedWarning]:
        return (holes.ENVIRON, holes.FINALIZE, holes.NUMPY_GENERATOR)

    @property
    @override
    def owned(self) -> Container[str]:
        return (LOGGERS,)


class ProgramRules(OrderRules):
    """The rules about hashes and sets for a model whose nodes are all programs."""

    @override
    def hash_uses(self, code: CodeType, namespace: dict[str, Any]) -> Iterator[int | None]:
        """Yield the user's uses, and a library's `hash(...) % n`. Its others are mostly tables."""
        is_users = self.explores(namespace)
        return (line for line, shards in hash_uses(code, namespace) if is_users or shards)

    @override
    def explores(self, namespace: dict[str, Any]) -> bool:
        return origin_of(namespace) is Origin.USER
