"""How a network of this package has the checker speak of hand-overs and events."""

from __future__ import annotations

from collections.abc import Iterable
from os.path import dirname
from typing import Any

from roamcheck.checker.core.hooks import NetworkHooks
from roamcheck.nodes.learned import Learned
from roamcheck.nodes.overriding import override

from .rubric import ComparableNetwork


class PubSubNetwork(ComparableNetwork, NetworkHooks):
    """It has the semantics of any `Network`. The wording loads on first use."""

    @override
    def presenter(self, plain: Any) -> Any:
        from .wording import StoryPresenter

        return StoryPresenter

    @override
    def assumptions(self, plain: Iterable[str], learned: Learned) -> Iterable[str]:
        from .wording import assumptions

        return assumptions(self, learned)

    @override
    def hides_file(self, path: str) -> bool:
        return dirname(path) == dirname(__file__)
