"""The node interface, shared by the checker, the simulator and the server.

A node is an immutable value with pure event handlers, all of them optional:

    @dataclass(frozen=True)
    class Broker:
        clients: tuple[str, ...] = ()

        def link_up(self, client):
            return replace(self, clients=(*self.clients, client))

        def receive(self, sender, event):
            return self, [(client, event) for client in self.clients]

    start()                       called initially and after a restart
    receive(sender, message)      a message arrived; `sender` is None if it came from Tell
    timers()                      return the active timers as {name: seconds}
    timeout(name)                 a timer fired; it restarts if `timers` still lists it
    link_up(other)                `other` opened a link to this node
    opened(other, instead_of)     this node opened a link; `instead_of` is its old peer or None
    open_failed(other)            Open(other) failed, because `other` is down
    link_down(other)              the link went down; further sends over it are returned
    returned(other, message)      a message to `other` was not delivered
    restart()                     return the node after a crash; by default, the initial node
    noted(word)                   update auxiliary state with the payload of a Note
    sent(sender, to, message)     monitors only: observe every send; monitors cannot send
    arrived(sender, to, message)  monitors only: observe every delivery

A handler returns the next node, or (node, sends). None consumes the event without a change. LATER
defers the event, which on a FIFO channel also blocks the messages behind it. A nondeterministic
handler yields its alternatives.

`sends` lists (to, message) pairs, where `to` may be the node itself, and `Note`, `Open` and `Close`
requests. A message to a former neighbour is passed to `returned`, or lost without that handler.
"""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, fields, is_dataclass, replace
from difflib import get_close_matches
from functools import partial
from inspect import getsource, signature
from itertools import islice
from operator import methodcaller
from textwrap import dedent
from types import AsyncGeneratorType, CoroutineType, GeneratorType, MemberDescriptorType
from typing import Any, Final, TypeAlias, TypeVar

from .errors import HandlerError, ModelError, RoamcheckError
from .identity import SET, attributes, encoders, identity, is_copy, node_identity, serialized_as
from .mutation import MutationGuard, nested_code
from .sends import FIFO, SendOrder
from .sends import Close as Close
from .sends import Note as Note
from .sends import Open as Open
from .set_order import MAX_ORDERS, SetView, call_order_free, convert_sets, order_error, try_orders

PARAMETERS: Final = {  # of each handler, after self
    "start": "",
    "receive": "sender, message",
    "timers": "",
    "timeout": "name",
    "link_up": "other",
    "opened": "other, instead_of",
    "open_failed": "other",
    "link_down": "other",
    "returned": "other, message",
    "restart": "",
    "noted": "word",
    "sent": "sender, to, message",
    "arrived": "sender, to, message",
}
METHODS: Final = tuple(PARAMETERS)
REQUIRED_HANDLERS: Final = (
    "receive",
    "timeout",
    "noted",
)  # these events are errors at a node without the handler
MAY_DEFER: Final = ("receive", "timeout")  # only these may return LATER
MAY_BRANCH: Final = ("start", "receive", "timeout")  # these may have several outcomes
REQUESTS: Final = (Note, Open, Close)  # the sends that are not messages
MAX_YIELDS: Final = 10_000  # outcomes or sends that one call may generate


Mistake = ModelError  # its name in release 0.1


class Later:
    """The type of LATER."""

    def __repr__(self) -> str:
        return "LATER"


LATER: Any = Later()


N = TypeVar("N")
Sends: TypeAlias = Iterable[tuple[str, Any] | Note | Open | Close]
Answer: TypeAlias = N | tuple[N, Sends] | None
Outcome: TypeAlias = tuple[Any, tuple[Any, ...]]  # the next node, and its sends


@dataclass(slots=True)
class HandlerCall:
    """Names a call in messages. The text is built only when it is needed."""

    name: str
    event: str
    arguments: tuple[Any, ...] = ()

    def __str__(self) -> str:
        return f"{self.name}.{self.event}({', '.join(map(repr, self.arguments))})"


@serialized_as("Place")
@dataclass(frozen=True, slots=True, eq=False)
class NodeState:
    """A node with its current neighbours and crash status. Drivers call it through `react`."""

    node: Any
    links: frozenset[str]
    up: bool = True

    def __eq__(self, other: object) -> bool:
        return type(other) is NodeState and identity(self) == identity(other)

    def __hash__(self) -> int:
        return hash(identity(self))

    def linked(self, other: str) -> bool:
        """Return whether the node considers its link to `other` up."""
        return other in self.links

    def with_link(self, other: str) -> NodeState:
        return replace(self, links=self.links | {other})

    def without_link(self, other: str) -> NodeState:
        return replace(self, links=self.links - {other})

    def react(
        self,
        me: str,
        event: str,
        *arguments: Any,
        known: Collection[str] | None = None,
        order: SendOrder = FIFO,
    ) -> tuple[tuple[NodeState, Any], ...]:
        """Call the handler for `event` and return each outcome as (next state, sends).

        An empty result means LATER. `me` is the node's name, and `known` lists its potential
        neighbours. Raises ModelError for an invalid return value, and HandlerError if the handler
        raises.
        """
        where = HandlerCall(me, event, arguments)
        if method_of(self.node, event) is None:
            if event in REQUIRED_HANDLERS:
                kind = type(self.node).__name__
                raise ModelError(f"{where}: {kind} has no method `{event}`; write one")
            return ((self, ()),)
        outcomes: list[tuple[NodeState, tuple[Any, ...]]] = []
        if known is not None and method_of(self.node, "returned") is not None:
            order = SendOrder(order.is_fifo, {*order.observed, *({*known} - self.links)})
        for node, sends in handler_outcomes(where, self.node, order):
            if type(node) is not type(self.node):
                kind = type(self.node).__name__
                raise ModelError(f"{where} returned {node!r}; expected a {kind} or ({kind}, sends)")
            require_hashable(node, where)
            branches: list[tuple[NodeState, tuple[Any, ...]]] = [
                (NodeState(node, self.links, self.up), ())
            ]
            for send in sends:
                require_hashable(send, where)
                if isinstance(send, REQUESTS):
                    branches = [(state, (*sent, send)) for state, sent in branches]
                    continue
                if known is not None and send[0] not in known:
                    others = ", ".join(sorted({*known} - {me}))
                    hint = f"possible neighbours: {others}" if others else "add a link"
                    raise ModelError(
                        f"{where} sends {send!r}, but {me} is never linked to {send[0]}; {hint}"
                    )
                if send[0] in self.links:
                    branches = [(state, (*sent, send)) for state, sent in branches]
                elif method_of(node, "returned") is not None:
                    branches = [
                        (after, (*sent, *resent))
                        for state, sent in branches
                        for after, resent in state.react(
                            me, "returned", *send, known=known, order=order
                        )
                    ]
            outcomes += branches
        if not outcomes and event not in MAY_DEFER:
            raise ModelError(f"{where} returned LATER; only receive and timeout can be deferred")
        return tuple(outcomes)


Place = NodeState  # its name in release 0.1


def encode_node_state(state: NodeState) -> str:
    return f"Place({node_identity(state.node)},{identity(state.links)},{state.up})"


encoders[NodeState] = encode_node_state


def handler_outcomes(where: HandlerCall, node: Any, order: SendOrder = FIFO) -> list[Outcome]:
    """Return a handler's outcomes under every order of the sets in its node and arguments.

    Raises HandlerError if it raises, and ModelError if it is not a pure function.
    """
    guard = MutationGuard(node, where.arguments)
    call = partial(call_handler, where, getattr(node, where.event), where.arguments, node)
    try:
        outcomes = call()
    except HandlerError:
        guard.verify(where)
        if SET in guard.encoding:  # raise the same exception under every hash seed
            try_orders(call_on_views(where, node))
        raise
    guard.verify(where)
    if SET in guard.encoding:
        outcomes = outcomes_in_any_order(where, node, order, outcomes)
    else:
        require_repeatable(where, outcomes, call())
    guard.verify(where)
    return outcomes


def call_timers(state: NodeState) -> Any:
    """Return the node's timers, in an order that is the same in every process."""

    def key(timers: Any) -> frozenset[str]:
        return frozenset(map(identity, timers.items()) if isinstance(timers, Mapping) else ())

    where, guard = f"{type(state.node).__name__}.timers()", MutationGuard(state.node, ())
    timers = state.node.timers()
    guard.verify(where)
    if SET in guard.encoding:
        return call_order_free(where, methodcaller("timers"), state.node, key)
    return timers


def outcome_key(outcome: Outcome) -> str:
    return node_identity(outcome[0]) + identity(outcome[1])


def require_repeatable(where: HandlerCall, first: list[Outcome], second: list[Outcome]) -> None:
    if is_copy((*first,), (*second,)) or [*map(outcome_key, first)] == [*map(outcome_key, second)]:
        return
    if format_outcomes(first) == format_outcomes(second) or " at 0x" in format_outcomes(first):
        raise ModelError(
            f"{where} returns a different object on each call, in {format_outcomes(first)};"
            " define functions and sentinels outside the handler, and use frozen dataclasses"
            " with eq=True for data"
        )
    raise ModelError(
        f"{where} is not deterministic: it returned {format_outcomes(first)}, then"
        f" {format_outcomes(second)}; use only self and the arguments, and yield alternatives"
    )


def call_on_views(where: HandlerCall, node: Any) -> partial[list[Outcome]]:
    """Return the call with copies of its node and arguments whose set order can be chosen."""
    view = convert_sets(node, SetView, is_node=True)
    arguments = convert_sets(where.arguments, SetView)
    return partial(call_handler, where, getattr(view, where.event), arguments, view)


def outcomes_in_any_order(
    where: HandlerCall, node: Any, order: SendOrder, native: list[Outcome]
) -> list[Outcome]:
    """Merge the outcomes of all set orders. `native` are those of the interpreter's own order."""

    def keyed(outcomes: list[Outcome], is_strict: bool) -> dict[str, Outcome]:
        return {
            outcome_key((after, order.normalize(sends, is_strict))): (after, sends)
            for after, sends in outcomes
        }

    def agree(results: list[list[Outcome]], is_strict: bool) -> bool:
        return len({frozenset(keyed(outcomes, is_strict)) for outcomes in results}) == 1

    def is_broadcast(results: list[list[Outcome]]) -> bool:
        are_reordered = [*map(outcome_key, results[0])] != [*map(outcome_key, results[1])]
        return are_reordered and agree(results, where.event in MAY_BRANCH)

    results, is_complete = try_orders(call_on_views(where, node), is_broadcast)
    if len(results) == 1:
        require_repeatable(where, native, results[0])
        return native
    can_branch = where.event in MAY_BRANCH and is_complete
    if not can_branch and not agree([*results, native], False):
        if is_complete:
            raise order_error(where, "but only start, receive and timeout may have alternatives")
        raise order_error(where, f"which has more than {MAX_ORDERS} orders")
    if any(results) and not all(results):
        raise order_error(where, "which decides whether it returns LATER")
    merged = [*results[0]]
    if can_branch:
        known = keyed(merged, True)
        for outcomes in results[1:]:
            new = {key: each for key, each in keyed(outcomes, True).items() if key not in known}
            known |= new
            merged += new.values()
        if not keyed(native, False).keys() <= keyed(merged, False).keys():
            require_repeatable(where, native, merged)
    return [
        (convert_sets(after, frozenset, type(after) is type(node)), convert_sets(sends, frozenset))
        for after, sends in merged
    ]


def call_handler(
    where: HandlerCall | str, handler: Any, arguments: tuple[Any, ...], node: Any
) -> list[tuple[Any, tuple[Any, ...]]]:
    """Return the handler's outcomes. Raises HandlerError if it raises, ModelError on misuse."""
    try:
        return parse_outcomes(handler(*arguments), node, where)
    except (Exception, SystemExit) as error:
        raise handler_error(where, handler, arguments, error) from error


def handler_error(
    where: HandlerCall | str, handler: Any, arguments: tuple[Any, ...], error: BaseException
) -> BaseException:
    """Return the error to raise for a failed call: a wrong signature is misuse, not a bug."""
    name = str(where).partition("(")[0].rpartition(".")[2]
    is_bounce_loop = isinstance(error, RecursionError) and name == "returned"
    if isinstance(error, RoamcheckError | MemoryError) or is_bounce_loop:
        return error
    try:
        signature(handler).bind(*arguments)
    except TypeError:
        expected = ", ".join(filter(None, ("self", PARAMETERS.get(name, "..."))))
        return ModelError(f"{where}: wrong signature; expected def {name}({expected})")
    return HandlerError(str(where), error)


def method_of(node: Any, name: str) -> Any:
    """Return the bound handler or None. Looks on the class, since a field may be called `sent`."""
    return getattr(node, name) if callable(getattr(type(node), name, None)) else None


def parse_outcomes(
    answer: Any, node: Any, where: HandlerCall | str
) -> list[tuple[Any, tuple[Any, ...]]]:
    """Normalize a handler's return value to a list of (node, sends), which is empty for LATER."""
    if answer is LATER:
        return []
    if answer is None:
        return [(node, ())]
    if isinstance(answer, GeneratorType):
        return [
            outcome
            for alternative in collect_alternatives(answer, where) or [None]
            for outcome in parse_outcomes(alternative, node, where)
        ]
    if type(answer) in (CoroutineType, AsyncGeneratorType):
        if isinstance(answer, CoroutineType):
            answer.close()
        raise ModelError(f"{where} is asynchronous; write `def` instead of `async def`")
    if type(answer) is not tuple:
        return [(answer, ())]
    if len(answer) != 2:
        raise ModelError(f"{where} returned {answer!r}; expected a node or (node, sends)")
    return [(answer[0], validate_sends(answer[1], where))]


def collect_alternatives(
    answer: GeneratorType[Any, None, Any], where: HandlerCall | str
) -> list[Any]:
    """Return the values that a handler yields. Raises ModelError if it also returns one."""

    def alternatives() -> Iterator[Any]:
        return_value = yield from answer
        if return_value is not None:
            raise ModelError(
                f"{where} is a generator, so `return {return_value!r}` is lost: yield it"
            )

    return take_bounded(alternatives(), where, "alternatives")


def take_bounded(items: Iterable[Any], where: HandlerCall | str, noun: str) -> list[Any]:
    """Return the items of an iterator. Raises ModelError if it does not seem to end."""
    taken = list(islice(items, MAX_YIELDS + 1))
    if len(taken) > MAX_YIELDS:
        raise ModelError(f"{where} yields more than {MAX_YIELDS:,} {noun}; does its loop end?")
    return taken


def validate_sends(sends: Any, where: HandlerCall | str) -> tuple[Any, ...]:
    """Return a handler's sends as a tuple. Raises ModelError if they are malformed."""
    if type(sends) is not list and (isinstance(sends, str) or not isinstance(sends, Iterable)):
        raise ModelError(f"{where} sends {sends!r}; expected a list of (to, message)")
    items = tuple(sends if type(sends) in (list, tuple) else take_bounded(sends, where, "sends"))
    if type(sends) is set or type(sends) is frozenset:
        items = tuple(sorted(items, key=identity))
        receivers = [send[0] for send in items if isinstance(send, tuple) and send]
        if len({*receivers}) < len(receivers):
            raise order_error(where, "because it returns its sends to one node as a set")
    for send in items:
        is_pair = isinstance(send, tuple) and len(send) == 2
        if (is_pair and isinstance(send[0], str)) or isinstance(send, REQUESTS):
            continue
        if is_pair and send[0] is None:
            raise ModelError(f"{where} cannot send to None: a message from Tell has no sender")
        raise ModelError(f"{where} sends {items!r}; expected a list of (to, message)")
    return items


def require_hashable(value: Any, where: HandlerCall | str) -> None:
    """Raise ModelError, naming the mutable part, if `value` is not hashable."""
    try:
        hash(value)
    except TypeError:
        label, mutable = find_unhashable(value)
        raise ModelError(
            f"{where}: {label}{mutable!r} is a {type(mutable).__name__}, which is mutable;"
            " use a tuple, a frozenset or a frozen dataclass"
        ) from None


def find_unhashable(value: Any, name: str = "") -> tuple[str, Any]:
    """Return the label and the value of the innermost unhashable part."""
    parts: list[tuple[str, Any]] = []
    if is_dataclass(value):
        parts = [(f"field {field.name}: ", getattr(value, field.name)) for field in fields(value)]
    elif isinstance(value, tuple):
        parts = [(name, part) for part in value]
    for label, part in parts:
        try:
            hash(part)
        except TypeError:
            return find_unhashable(part, label)
    return name, value


def format_outcomes(outcomes: list[tuple[Any, tuple[Any, ...]]]) -> str:
    texts = [f"{node} and sends {list(sends)}" if sends else f"{node}" for node, sends in outcomes]
    return " or ".join(texts) or "LATER"


def misspelled_handlers(kind: type) -> Iterator[str]:
    """Yield an error for each unused method, also inherited, whose name resembles a handler's."""
    members = {name: value for base in kind.__mro__[-2::-1] for name, value in vars(base).items()}
    for name, value in members.items():
        if callable(value) and name not in METHODS and not name.startswith("__"):
            similar = get_close_matches(name, METHODS, 1, 0.8)
            stem = name.lower().removeprefix("on").removeprefix("handle").strip("_")
            missing = [
                method for method in (*similar, stem) if method in PARAMETERS.keys() - members
            ]
            suggestions = missing or (similar if name in vars(kind) else [])
            if suggestions and not calls_method(kind, name):
                yield f"{kind.__name__}.{name} is never called; did you mean {suggestions[0]}?"


def uncalled_handlers(node: Any) -> Iterator[str]:
    """Yield an error for each handler of a node that would silently never be called.

    Data may have a handler's name, such as a counter `sent`.
    """
    kind = type(node)
    stored = {*attributes(node), *getattr(kind, "_fields", ())}
    has_timeout = callable(getattr(kind, "timeout", None))
    for name, parameters in PARAMETERS.items():
        member = getattr(kind, name, None)
        if name in stored:
            description, is_handler = "a field", callable(getattr(node, name)) != callable(member)
        elif member is None or callable(member) or isinstance(member, MemberDescriptorType):
            continue
        elif getter := getattr(member, "fget", None) or getattr(member, "func", None):
            has_parameters = hasattr(getter, "__code__") and getter.__code__.co_argcount > 1
            description, is_handler = "a property", has_parameters or looks_like_handler(node, name)
        else:
            description, is_handler = "a class attribute", False
        if is_handler or (name == "timers" and has_timeout and not callable(member)):
            expected = ", ".join(filter(None, ("self", parameters)))
            yield (
                f"{kind.__name__}.{name} is {description}, so it is never called as a handler;"
                f" write def {name}({expected}), and give data another name"
            )
    if has_timeout and not hasattr(node, "timers") and not calls_method(kind, "timeout"):
        yield (
            f"{kind.__name__}.timeout is never called, because no timer is set; write"
            " def timers(self), which returns {name: seconds}"
        )


def looks_like_handler(node: Any, name: str) -> bool:
    """Return whether a property evaluates to a handler, or to what a handler returns."""
    try:
        value = getattr(node, name)
    except Exception:  # data that is not defined in this state
        return False
    first = value[0] if type(value) is tuple and len(value) == 2 else value
    is_timers = name == "timers" and isinstance(value, dict)
    return is_timers or callable(value) or type(first) in (type(node), GeneratorType)


def calls_method(kind: type, name: str) -> bool:
    """Return whether any method or property of the class mentions `name`."""
    members = [getattr(m, "fget", m) for base in kind.__mro__ for m in vars(base).values()]
    codes = [member.__code__ for member in members if hasattr(member, "__code__")]
    return any(name in part.co_names for code in codes for part in nested_code(code))


def missing_returns(kind: type) -> Iterator[str]:
    """Yield an error for each handler statement that builds a node and discards it."""
    for name in METHODS:
        try:
            source = ast.parse(dedent(getsource(getattr(kind, name))))
        except (AttributeError, OSError, SyntaxError, TypeError):  # no handler or no source
            continue
        names = [part for part in ast.walk(source) if isinstance(part, ast.Name)]
        read = {part.id for part in names if isinstance(part.ctx, ast.Load)}
        for statement in ast.walk(source):
            if isinstance(statement, ast.Assign):
                if any(getattr(to, "id", None) in (None, "_", *read) for to in statement.targets):
                    continue
            elif not isinstance(statement, ast.Expr):
                continue
            # the node, if a pair
            first = next(iter(getattr(statement.value, "elts", [statement.value])), None)
            called = ast.unparse(first.func) if isinstance(first, ast.Call) else ""
            if called.split(".")[-1] in ("replace", kind.__name__):
                expression = ast.unparse(statement.value)
                yield f"{kind.__name__}.{name} discards its result; write `return {expression}`"
