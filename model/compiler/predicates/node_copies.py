"""Make `is` behave predictably when a user's property applies it to frozen (immutable) nodes.

Properties use `is` in two ways. `p is q` asks whether p and q are the same node. `p is IDLE` asks
whether p has a certain value. Ordinary objects cannot do both: if two different nodes are both
IDLE, `p is q` would be true.

So each node name gets its own copy of its value, and the property's bytecode is patched so that
`is` calls `NodeCopies`. That class compares two copies by name. It compares a copy with any other
object by value.

Python's `id`, `operator.is_` and default `==` cannot be patched. A property that may apply them to
a node runs on the original nodes. If two names share one object, it runs again on copies.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from copy import copy
from operator import is_, is_not
from threading import RLock
from types import CodeType, FunctionType
from typing import Any

from roamcheck.nodes.analysis.bytecode import global_names
from roamcheck.nodes.analysis.is_operator import redirect_is
from roamcheck.nodes.class_node import is_record
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.guards.reachability import Scan
from roamcheck.nodes.snapshot import PropertyCall
from roamcheck.nodes.values.identity import is_same

Show = Callable[[str, Any], Any]  # maps a node's name and value to the object that a property sees
REDIRECTING = RLock()  # properties in different threads may share a helper function


class NodeCopies:
    """The copies that one evaluation of a property has seen, and the meaning of `is` for them."""

    def __init__(self) -> None:
        self.clear()

    def clear(self) -> None:
        self.by_name: dict[str, Any] = {}
        self.originals: dict[int, Any] = {}  # by the address of a copy
        self.identical: set[int] = set()  # the addresses of the objects for which `is` was true

    def show(self, name: str, node: Any) -> Any:
        """Return the copy of `node` that the property sees for `name`, and make it on first use."""
        if not is_record(node):
            return node
        if name not in self.by_name:
            self.by_name[name] = copy(node)
            self.originals[id(self.by_name[name])] = node
        return self.by_name[name]

    def __contains__(self, operands: Any) -> bool:
        """Return `left is right` for the pair `operands`. The patched bytecode calls this."""
        left, right = operands
        is_one_a_copy = (id(left) in self.originals) != (id(right) in self.originals)
        if is_one_a_copy and type(left) is type(right):
            return is_same(self.original(left), self.original(right))
        if left is right:
            self.identical.add(id(left))
        return left is right

    def original(self, value: Any) -> Any:
        return self.originals.get(id(value), value)


class NodeIdentity:
    """Evaluates one property on copies of the frozen nodes, with `is` redirected."""

    def __init__(self, label: str, roots: Iterable[Any] = (), has_default_eq: bool = False) -> None:
        """Find the functions that use `is` and are reachable from `roots`, and prepare patches.

        `roots` must reach all code that may compare a node with anything but another node.
        `has_default_eq` says that this code may apply the default `==` to a node.
        """
        self.label = label
        self.has_default_eq = has_default_eq
        self.copies = NodeCopies()
        # Each function that uses `is`, with its own code and the redirected code.
        self.redirected: list[tuple[FunctionType, CodeType, CodeType]] = []
        scan = Scan(is_harmless=lambda path: False)
        with REDIRECTING:
            scan.add("", tuple(roots))
            for function in scan.visited.values():
                if type(function) is FunctionType and id(function.__code__) in scan.code:
                    self.redirect(function)
        holds_reader = any(id(reader) in scan.visited for reader in (id, is_, is_not))
        names_reader = any(names_address_reader(code) for code, _ in scan.code.values())
        self.reads_addresses = holds_reader or names_reader

    def redirect(self, function: FunctionType) -> None:
        code = function.__code__
        # The generated `__eq__` of a dataclass uses `is`, but its result depends only on fields.
        if not code.co_qualname.startswith("__create_fn__"):
            redirected = redirect_is(code, self.copies)
            if redirected is not code:
                self.redirected.append((function, code, redirected))

    @property
    def is_needed(self) -> bool:
        """Whether any of the code can tell a node from its copy."""
        return bool(self.redirected) or self.reads_addresses

    def call_on_copies(
        self, call: PropertyCall, bindings: dict[str, str], arguments: dict[str, Any]
    ) -> bool | str:
        """Call a property on copies of its arguments. `bindings` has each parameter's node."""

        def call_showing(show: Show) -> bool | str:
            return call(
                {
                    name: value.from_state(value.compiler, value.values, show)
                    if name == "net"
                    else show(bindings[name], value)
                    for name, value in arguments.items()
                }
            )

        return self.evaluate(call_showing)

    def evaluate(self, call: Callable[[Show], bool | str]) -> bool | str:
        """Return `call(show)`, evaluated while `is` is redirected.

        `call` runs the property, and passes each node through `show(name, node)` first. Raises
        ModelError if the result depends on which frozen nodes are one object.
        """
        with REDIRECTING:
            self.copies.clear()
            try:
                for function, _, redirected in self.redirected:
                    function.__code__ = redirected
                if self.reads_addresses or self.has_default_eq:
                    return self.evaluate_on_originals(call)
                return call(self.copies.show)
            finally:
                for function, code, _ in self.redirected:
                    function.__code__ = code

    def evaluate_on_originals(self, call: Callable[[Show], bool | str]) -> bool | str:
        """Run the property on the original nodes. Raises ModelError if copies give another
        result.
        """
        shown: dict[str, Any] = {}
        result = call(shown.setdefault)
        holders = Counter(id(node) for node in shown.values() if is_record(node))
        shared = {address for address, count in holders.items() if count > 1}
        may_have_compared = shared if self.reads_addresses else shared & self.copies.identical
        if may_have_compared and (call(self.copies.show) is True) != (result is True):
            raise ModelError(
                f"{self.label} depends on whether two equal nodes are one object; compare nodes"
                " with `is` instead of id() or operator.is_, and do not declare them with eq=False"
            )
        return result


def names_address_reader(code: CodeType) -> bool:
    """Return whether code names a function that compares addresses, as `is` does."""
    return "id" in global_names(code) or not {"is_", "is_not"}.isdisjoint(code.co_names)
