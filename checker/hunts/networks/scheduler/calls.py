"""Choose a call of one of the user's move functions (from `Network.may`), for a random run.

The function is drawn first, and then its arguments. Among 32 nodes, a function of two nodes has a
thousand possible calls, and a function without arguments has one. Drawing uniformly from all calls
would starve the latter. Functions refuse most arguments, so several are tried.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain
from random import Random

from roamcheck.checker.hunts.networks.execution.actions import Key
from roamcheck.checker.hunts.networks.execution.running_network import RunningNetwork

AIMED_TRIES = 4  # tries with the target node; few, since each calls the function
OTHER_TRIES = 8  # tries with any arguments; `last_resort` tries more
WEIGHTS = (1, 1, 1, 0.2, 4)  # each run draws one of these weights for each function
# The fraction of calls that reuse the latest arguments, if the model has delayed clean-up steps
# (`settles`). A client races with a broker's clean-up only by returning to the same broker.
REPEATED_SHARE = 0.4


class FunctionMoves:
    def __init__(self, running: RunningNetwork, rng: Random) -> None:
        self.running = running
        self.rng = rng
        self.by_name: dict[str, list[Key]] = {}
        for key in running.actions.optional:
            if key[0] == "call":
                self.by_name.setdefault(key[2], []).append(key)
        self.weights = [rng.choice(WEIGHTS) for _ in self.by_name]
        self.plain: set[str] = set()  # the functions whose next call prefers `usual` arguments
        self.latest: dict[str, Key] = {}  # by function
        self.refused: dict[str, int] = {}  # by function, the state version that last refused it

    def note(self, call: Key) -> None:
        self.plain.discard(call[2])
        if call in self.running.actions.optional:
            self.latest[call[2]] = call

    def draw(self, aim: str) -> Key | None:
        """Return a move that its function accepts, if possible with the node `aim`."""
        (name,) = self.rng.choices([*self.by_name], self.weights)
        may_repeat = self.running.actions.settles and name in self.latest
        if may_repeat and self.rng.random() < REPEATED_SHARE and self.accepted([self.latest[name]]):
            return self.latest[name]
        if self.refused.get(name) != self.running.version:
            for keys in self.candidates(name):
                if key := self.aimed(keys, aim):
                    return key
            self.refused[name] = self.running.version
        return None

    def candidates(self, name: str) -> Iterator[list[Key]]:
        """Yield lists of the possible calls of the function `name`, the preferred list first.

        A function in `self.plain` gets only the calls that differ from its first listed call only
        in their nodes. The first such function gets all its calls as a fallback.
        """
        keys = self.by_name[name]
        if name in self.plain:
            yield self.usual(name)
        if name not in self.plain or name == next(filter(self.plain.__contains__, self.by_name)):
            yield keys

    def usual(self, name: str) -> list[Key]:
        keys = self.by_name[name]
        values = {*keys[0][1], *self.running.layout.nodes}
        return [key for key in keys if values.issuperset(key[1])]

    def aimed(self, keys: list[Key], aim: str) -> Key | None:
        near = self.some([key for key in keys if aim in key[1]], AIMED_TRIES)
        return self.accepted(near) or self.accepted(self.some(keys, OTHER_TRIES))

    def last_resort(self) -> Key | None:
        """Return any accepted call. Try many arguments, as a function may accept only one node."""
        tries = 2 * len(self.running.layout.nodes)
        names = self.rng.sample([*self.by_name], len(self.by_name))
        for keys in chain(*map(self.candidates, names), self.by_name.values()):
            if key := self.accepted(self.some(keys, tries)):
                return key
        return None

    def some(self, keys: list[Key], count: int) -> list[Key]:
        return self.rng.sample(keys, min(count, len(keys)))

    def accepted(self, keys: Iterable[Key]) -> Key | None:
        running = self.running
        return next((k for k in keys if not running.actions.is_refused(k, running.state)), None)
