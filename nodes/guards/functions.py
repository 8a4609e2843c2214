"""Apply the guards to code that returns its result: frozen nodes, moves and properties.

Such a call can be made again at any time, so some doubtful code gets a trial instead of a refusal:
a property that fills a table, a library with an internal cache, a handler that reads a data file.
Before a verdict, a sample of the calls is repeated, once with the shared state as it is by then,
and once with the state from before the search. A different result is a refusal. Agreement proves
nothing, so it leaves a warning.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from io import StringIO
from types import FunctionType, ModuleType
from typing import Any, NamedTuple, NoReturn, TypeVar

from roamcheck import native
from roamcheck.nodes.analysis.origins import Origin, module_name, module_origin, top_level
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.errors import ModelError, RebuildModel
from roamcheck.nodes.values.identity import SERIAL, is_standard, referent
from roamcheck.nodes.values.set_order import SAMPLED, sample_warning

from .external import uses_files
from .mutation import ACTIVE
from .purity import Guards
from .watches import Watch, touched

if native.is_built():
    from roamcheck.native import extension

T = TypeVar("T")
# Code that the scan has cleared is still sampled, in case it reaches more than it names.
FIRST_SAMPLES = 32
SAMPLE_INTERVAL = 256
FIRST_RECORDS = 1_000  # calls kept for the trial; later ones only if they are sampled
MAX_RECORDS = 2_000
HISTORY_ADVICE = "use every_step to compare a node with its past, or keep history in a monitor node"


def has_only_serials(encoding: str, serials: set[str]) -> bool:
    return serials.issuperset(SERIAL.findall(encoding))


if native.is_built():
    has_only_serials = extension.has_only_serials


class Record(NamedTuple):
    """A finished call. Two results count as the same if `key` maps them to equal values."""

    where: object
    key: Callable[[Any], object]
    function: Callable[..., Any]
    arguments: tuple[Any, ...]
    result: Any


class FunctionGuards(Guards):
    """Guards the calls of the classes and functions in `roots`.

    With `may_remember`, which is for properties, a change to any shared state gets a trial.
    Otherwise that goes only for libraries, text buffers, and changes made between the calls.
    """

    external_advice = "use a timer or alternatives; if no result depends on it, add harmless=[{!r}]"

    def __init__(
        self, roots: Iterable[object], harmless: Iterable[str], may_remember: bool = False
    ) -> None:
        super().__init__(roots, harmless)
        self.may_remember = may_remember
        self.calls = 0
        self.serials: set[str] = set()  # of the objects that `add_input` has seen
        self.records: list[Record] = []
        self.changed: list[Watch] = []  # on trial; each still has its original contents
        self.doubts: dict[str, str] = {}  # what is on trial, by the name that `harmless` takes
        self.sampled_sets: set[str] = set()  # the places at which set orders were left out
        self.holes: dict[int, list[str]] = {}  # by how much code had run when they were sought
        self.tried_at = 0  # the number of calls at the last trial

    @property
    def can_unfreeze(self) -> bool:
        return self.shared.traits.can_unfreeze

    def add_input(self, encoding: str) -> bool:
        """Scan the classes, functions and standard objects in an encoded input (see `identity`).

        Returns whether there is shared state to `compare` after each run.
        """
        if not has_only_serials(encoding, self.serials):
            serials = SERIAL.findall(encoding)
            for value in map(referent, serials):
                # The encoding itself covers the attributes of the other objects.
                if isinstance(value, type) or is_standard(type(value)):
                    self.shared.add("input", value)
            self.serials.update(serials)
        return bool(self.shared.frequent)

    def compare(self, where: object) -> None:
        self.require_unchanged(self.shared.frequent, where)

    def call(
        self, where: object, key: Callable[[T], object], function: Callable[..., T], *arguments: Any
    ) -> T:
        """Return `function(*arguments)`. Raises ModelError if it has a hidden dependency.

        `where` names the call in messages. `key` gives the part of a result that must not vary.
        """
        self.calls = calls = self.calls + 1
        shared = self.shared
        is_sampled = calls <= FIRST_SAMPLES or not calls % SAMPLE_INTERVAL
        # A property runs too often to compare each time, and no change is blamed on one call.
        compares = not self.may_remember
        if (compares or is_sampled) and shared.frequent:
            self.put_on_trial(shared.frequent)
        token = ACTIVE.set(self)
        orders_token = SAMPLED.set(self.sampled_sets)
        try:
            if is_sampled or not shared.traits.is_predictable:
                result = self.run(partial(function, *arguments), partial(self.refuse, where))
            else:
                result = function(*arguments)
        finally:
            ACTIVE.reset(token)
            SAMPLED.reset(orders_token)
            # Also after an exception: the code may have caught a refusal, or failed because of it.
            if compares or self.refusal:
                self.after_call(where)
        if len(self.records) < (MAX_RECORDS if is_sampled else FIRST_RECORDS):
            self.records.append(Record(where, key, function, arguments, result))
        return result

    def refuse(self, where: object, reason: str) -> NoReturn:
        self.refusal = f"{where} {reason}"
        raise ModelError(self.refusal)

    def tolerates(self, name: str, place: str) -> bool:
        if uses_files(name):
            self.doubts.setdefault("open", f"files are used at {place}")
        return uses_files(name) or name == "time.sleep"

    def require_unchanged(self, watches: Sequence[Watch], where: object, others: str = "") -> None:
        suspects = touched(watches) if watches else ()
        if suspects or self.refusal:
            self.put_on_trial(filter(self.gets_trial, suspects))
            rest = [watch for watch in suspects if watch in self.shared.scan.watches]
            super().require_unchanged(rest, where, others)

    def gets_trial(self, watch: Watch) -> bool:
        is_output = type(watch.target) is StringIO  # as in `print(..., file=buffer)`
        return self.may_remember or is_output or self.is_foreign(watch)

    def is_foreign(self, watch: Watch) -> bool:
        """Return whether a watch covers the state of a library that the model merely uses."""
        package = top_level(watch.path)
        definitions = (k for k in self.kinds if isinstance(k, type | FunctionType | ModuleType))
        own = {top_level(module_name(definition)) for definition in definitions}
        return module_origin(package) is Origin.LIBRARY and package not in own

    def put_on_trial(self, watches: Iterable[Watch]) -> None:
        """Stop comparing those of the watches that show a change."""
        for watch in touched(watches):
            if change := self.shared.first_change([watch]):
                path, _ = change
                self.doubts.setdefault(path, f"{path} changes during the check")
                self.changed.append(watch)
                self.shared.remove(watch)

    def verify(self) -> None:
        """Compare all shared state, and hold the trial. Raises ModelError."""
        # These were in order after the last call, or the guarded code cannot change them.
        self.put_on_trial([*self.shared.frequent, *self.shared.inert])
        super().verify()
        if not self.doubts or self.tried_at == self.calls:
            return
        self.tried_at = self.calls
        # Undoing a part of a library's bookkeeping could break it.
        own = [watch for watch in self.changed if not self.is_foreign(watch)]
        latest = [watch.contents() for watch in own]
        try:
            for record in self.records:
                self.require_same_result(record)
            for record in self.records if own else ():
                for watch in own:
                    watch.restore(watch.recorded)
                self.require_same_result(record)
        finally:
            for watch, contents in zip(own, latest, strict=True):
                watch.restore(contents)

    def require_same_result(self, record: Record) -> None:
        token = ACTIVE.set(self)
        try:
            is_same = record.key(record.function(*record.arguments)) == record.key(record.result)
        except (RebuildModel, MemoryError):
            raise
        except Exception:
            is_same = False
        finally:
            ACTIVE.reset(token)
        if not is_same:
            advice = HISTORY_ADVICE if self.may_remember else "keep it in self"
            causes = "; ".join(self.doubts.values())
            self.refuse(record.where, f"depends on earlier calls ({causes}): {advice}")

    def warnings(self) -> Iterator[str]:
        """Yield a warning for what is on trial, and for what the profile hook cannot see."""
        yield from self.address_warnings()
        yield from (sample_warning([place]) for place in sorted(self.sampled_sets))
        if not self.shared.traits.is_predictable:
            yield from self.hidden_uses()
        for name, doubt in self.doubts.items():
            yield (
                f"{doubt}, and only a sample of calls was tested for depending on that; if none"
                f" does, add harmless=[{name!r}]"
            )

    def hidden_uses(self) -> list[str]:
        """Return the warnings about the environment, and about clocks that C code may call."""
        from .holes import ENVIRON, INDIRECT, find_holes  # slow to import

        if (progress := len(self.executed)) not in self.holes:
            kinds = tuple(template.partition("{")[0] for template in (ENVIRON, INDIRECT))
            # A property that names a node class leads to its handlers, which run with stubs.
            classes = [v for v in self.shared.scan.visited.values() if issubclass(type(v), type)]
            stubs = [name for kind in classes if issubclass(kind, Node) for name in kind.stubs]
            found = find_holes(self.shared, self.executed, {*self.shared.harmless, *stubs})
            self.holes = {progress: [text for text in found if text.startswith(kinds)]}
        return self.holes[progress]
