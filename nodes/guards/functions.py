"""Check that the user's plain functions depend only on their arguments.

This covers the handlers of immutable nodes, the environment's moves, and properties (the conditions
to check).

Some code looks impure but may be harmless, such as a library with a cache or a handler that reads a
file. Such code gets a trial (`trial.py`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator
from functools import partial
from io import StringIO
from string.templatelib import Interpolation, Template
from types import CellType, FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any

from roamcheck import native
from roamcheck.nodes.analysis.origins import (
    Origin,
    is_in_large_library,
    is_user_code,
    module_name,
    module_origin,
    top_level,
)
from roamcheck.nodes.analysis.syntax_trees import Compiled
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.counting import COUNTING
from roamcheck.nodes.mutation import ACTIVE
from roamcheck.nodes.objects.class_layout import is_native
from roamcheck.nodes.support.inspection import is_a
from roamcheck.nodes.values.identity import MUTABLE, SERIAL, is_standard, referent
from roamcheck.nodes.values.set_order import sample_warnings
from roamcheck.nodes.warning_codes import CodedWarning

from .external import only_varies, reads_clock, uses_files, uses_process
from .purity import Guards
from .shared_state import is_part
from .trial import Record, remember_change
from .watches import GlobalsWatch, Watch, touched
lazy from .holes import ENVIRON, INDIRECT, find_holes

if native.is_built():
    from roamcheck.native import extension

# How many initial calls run under the guards' hook even if the code looks pure. Later calls do so
# at intervals. This catches code that the static scan missed.
FIRST_SAMPLES = 32
SAMPLE_INTERVAL = 256
# How often to repeat a call that has read a clock or drawn a random number. This happens at once,
# since varying results could make the search endless. A coin toss gives the same result in all
# repetitions only once in 65,536 times.
REPETITIONS = 16
REPEATED_READINGS = 64
# Types of plain data. Code that changes such an object is clearly keeping state in a variable.
PLAIN_DATA = (
    *(list, dict, set, deque, bytearray, CellType, SimpleNamespace),
    *(tuple, frozenset, frozendict, Template, Interpolation),
)
HISTORY_ADVICE = "use every_step to compare a node with its past, or keep history in a monitor node"
CLOCK_ADVICE = "it is the machine's clock, so let the property read a time that the node has stored"


def has_only_serials(encoding: str, serials: set[str]) -> bool:
    return serials.issuperset(SERIAL.findall(encoding))


if native.is_built():
    has_only_serials = extension.has_only_serials


class FunctionGuards(Guards):
    """Checks that calls of the classes and functions in `roots` are pure.

    A change to a shared variable, a plain container or an object of the user's is an error. If
    `may_remember` is set, as for properties, any change to shared state gets a trial instead.
    """

    external_advice = "use a timer or alternatives; if no result depends on it, add {}"

    def __init__(
        self,
        roots: Iterable[object],
        harmless: Iterable[str],
        may_remember: bool = False,
        sealed: Collection[str] = (),
    ) -> None:
        super().__init__(roots, harmless, sealed=sealed)
        self.may_remember = may_remember
        if may_remember:
            self.history_advice = HISTORY_ADVICE
            self.import_time = None  # no warning of import-time values: properties are not deployed
        self.serials: set[str] = set()  # the serial numbers of objects seen by `add_input`
        self.sampled_sets: set[str] = set()  # where set orders were left out, and order matters
        self.unsettled_sets: set[str] = set()  # where only some set orders ran, and agreed
        self.holes: dict[int, list[CodedWarning]] = {}  # cached by `len(self.executed)`

    @property
    def clock_advice(self) -> None:
        return None

    @property
    def can_unfreeze(self) -> bool:
        return self.shared.traits.can_unfreeze

    def add_input(self, encoding: str) -> bool:
        """Watch the classes, functions and standard-library objects in a call's input for changes.

        `encoding` is the input, encoded by `identity`. Returns whether the call could mutate its
        input, or any shared object that is compared after every call.
        """
        if not has_only_serials(encoding, self.serials):
            serials = SERIAL.findall(encoding)
            for value in map(referent, serials):
                # The encoding itself covers the attributes of the other objects.
                if is_a(value, type) or is_standard(type(value)):
                    self.shared.add("input", value)
            self.serials.update(serials)
        return bool(self.shared.frequent) or self.shared.traits.can_unfreeze or MUTABLE in encoding

    def begin_run(self) -> None:
        """Forget the inputs of the previous run, since each new network brings new closures.

        An input that appears again is scanned again.
        """
        super().begin_run()
        self.serials.clear()
        for code in self.shared.forget_inputs():
            self.executed.pop(id(code), None)
        if changed := self.trial.changed:
            lasting = (
                self.shared.scan.visited,
                self.shared.scan.namespaces,
                self.shared.results.visited,
            )
            changed[:] = [w for w in changed if any(id(w.target) in each for each in lasting)]

    def compare(self, where: object) -> None:
        self.require_unchanged(self.shared.frequent, where)

    def call[T](
        self, where: object, key: Callable[[T], object], function: Callable[..., T], *arguments: Any
    ) -> T:
        """Return `function(*arguments)`. Raises ModelError if it has a hidden dependency.

        `where` names the call in messages. `key` gives the part of a result that must not vary.
        """
        is_recorded = self.trial.count_call()
        calls = self.trial.calls
        readings = self.readings
        shared = self.shared
        if (ledger := COUNTING.value) is not None:
            function = partial(ledger.run_scanned, shared.scan, function)
        is_sampled = calls <= FIRST_SAMPLES or not calls % SAMPLE_INTERVAL
        # A property runs too often to compare shared state after each call, so a change is never
        # blamed on one call.
        compares = not self.may_remember
        if (compares or is_sampled) and shared.frequent:
            self.admit_all(shared.frequent)
        outer = ACTIVE.value
        ACTIVE.value = self
        try:
            if is_sampled or not shared.traits.is_known_pure:
                result = self.run(partial(function, *arguments), partial(self.refuse, where))
            else:
                result = function(*arguments)
        finally:
            ACTIVE.value = outer
            # Check after an exception too: the code may have caught our error, or failed due to it.
            if self.refusal or (compares and (shared.frequent or shared.deferred)):
                self.after_call(where)
        has_read = readings < self.readings and readings < REPEATED_READINGS
        if is_recorded or has_read:
            record = Record(where, key, partial(self.repeat, function, arguments), result)
            self.trial.records.append(record)
            if has_read and not all(record.is_repeatable() for _ in range(REPETITIONS)):
                self.refuse_dependency(where, [self.trial])
        return result

    def repeat[T](self, function: Callable[..., T], arguments: tuple[Any, ...]) -> T:
        token = ACTIVE.set(self)
        try:
            return function(*arguments)
        finally:
            ACTIVE.reset(token)

    def tolerates(self, name: str) -> bool:
        if self.may_remember and reads_clock(name):
            self.trial.advice[name] = CLOCK_ADVICE
        return uses_files(name) or uses_process(name) or only_varies(name)

    def admit(self, watch: Watch, path: str) -> bool:
        if super().admit(watch, path):
            return True
        is_output = type(watch.target) is StringIO  # as in `print(..., file=buffer)`
        is_installed = module_origin(top_level(watch.path)) is Origin.LIBRARY
        is_reflected = isinstance(watch, GlobalsWatch) and "globals" in self.shared.traits.names
        if not (self.may_remember or is_output or is_installed or is_reflected):
            candidates = filter(keeps_own_state, self.shared.scan.visited.values())
            if (owner := next((o for o in candidates if is_part(watch.target, [o])), None)) is None:
                return False
            path = next((name for name, v in self.shared.scan.variables if v is owner), path)
            remember_change(path, owner)
        self.put_on_trial(watch, path)
        return True

    def admit_all(self, watches: Iterable[Watch]) -> None:
        """Start a trial for each watched object that has changed, without blaming a call."""
        for watch in touched(watches):
            if change := self.shared.first_change([watch]):
                cache = self.shared.result_caches.get(watch)
                self.put_on_trial(watch, change[0] if cache is None else cache.path)

    def put_on_trial(self, watch: Watch, name: str) -> None:
        super().put_on_trial(watch, name)
        # The trial repeats calls with the objects in `trial.changed` reset to their original
        # contents. Leave a library's objects out, since resetting only a part of its state could
        # break it.
        if self.is_foreign(watch):
            self.trial.changed.remove(watch)

    def is_foreign(self, watch: Watch) -> bool:
        """Return whether a watch covers the state of a library that the model merely uses."""
        package = top_level(watch.path)
        definitions = (k for k in self.kinds if is_a(k, type | FunctionType | ModuleType))
        own = {top_level(module_name(definition)) for definition in definitions}
        return module_origin(package) is Origin.LIBRARY and package not in own

    def verify(self, others: Collection[Guards] = ()) -> None:
        # The guarded code cannot have changed these objects: `frequent` ones were compared after
        # its last call, and it cannot modify `inert` ones. So a change gets a trial, not an error.
        self.admit_all([*self.shared.frequent, *self.shared.inert])
        super().verify(others)

    def warnings(self) -> Iterator[CodedWarning]:
        """Yield a warning for what is on trial, and for what the guards' hook cannot see."""
        yield from self.observed_warnings()
        yield from sample_warnings(self.sampled_sets, self.unsettled_sets)
        yield from self.order_holes()
        if not self.shared.traits.is_known_pure:
            yield from self.hidden_uses()

    def used_library_code(self) -> list[Compiled]:
        """Return the functions of large libraries that have run, or may have answered from a cache.

        Code that can reach a library always runs under the hook, so no function is missed.
        """
        scanned = self.shared.scan.code
        ran = [scanned[key] for key in self.executed if key in scanned]
        names = {name for code, _ in ran for name in code.co_names}
        cached = [scanned[key] for key in self.shared.cached if key in scanned]
        ran += [(code, space) for code, space in cached if code.co_name in names]
        return [(code, space) for code, space in ran if is_in_large_library(space)]

    def hidden_uses(self) -> list[CodedWarning]:
        """Return the warnings about `os.environ`, and about clocks that C code may call."""
        if (progress := len(self.executed)) not in self.holes:
            kinds = ENVIRON.label, INDIRECT.label
            # Exempt the functions that node classes stub. The scan reaches their handlers if a
            # property names the class, but those handlers run with the stubs.
            classes = [v for v in self.shared.scan.visited.values() if issubclass(type(v), type)]
            stubs = [name for kind in classes if issubclass(kind, Node) for name in kind.stubs]
            exempt = {*self.shared.harmless, *self.trial.causes, *stubs}
            found = find_holes(self.shared, self.executed, exempt)
            self.holes = {progress: [each for each in found if each.label in kinds]}
        return self.holes[progress]


def keeps_own_state(value: object) -> bool:
    """Return whether library or C code manages a value's internal state, as for a `Queue`."""
    kind = type(value)
    if issubclass(kind, (*PLAIN_DATA, type, ModuleType, FunctionType, MethodType, partial)):
        return False
    return not is_user_code(kind) or any(map(is_native, kind.__mro__[:-1]))
