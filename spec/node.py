"""What a node is.  A protocol is what its nodes do, and everything else drives nodes.

A node is a frozen value with pure methods, each only where it is needed:

    @dataclass(frozen=True)
    class Broker:
        guests: tuple[str, ...] = ()

        def link_up(self, guest):
            return replace(self, guests=(*self.guests, guest))

        def receive(self, sender, event):
            return self, [(guest, event) for guest in self.guests]

    start()                      at the beginning, and after a restart
    receive(sender, message)     a message has arrived; `sender` is None for the outside
    timers()                     what the node waits for, as it is now: {name: seconds}
    timeout(name)                the wait is over; it begins anew if its name is still there
    link_up(other)               the other has opened a link
    opened(other, instead_of)    this node has opened one; it has left `instead_of`, or nobody
    open_failed(other)           Open(other) failed, because the other is down
    link_down(other)             the link has fallen: what is sent over it now comes back
    returned(other, message)     what was sent did not arrive
    restart()                    the node that is left after a crash; without it, the one at first
    noted(word)                  somebody sent Note(this node, word): a ghost for its record
    sent(sender, to, message)    a witness hears whatever is sent, and sends nothing
    arrived(sender, to, message)     and whatever arrives

A method answers with the node as it is now, or with (node, sends).  None says that the event is
taken and changes nothing.  LATER says that it is not taken yet: it is offered again, and on a link
in order what is behind it waits.  A method with several possible answers yields them.

Sends are a list of (to, message), also to itself, of `Note(to, word)`, and of `Open(other)` and
`Close(other)`, by which a node changes its own links.  What is sent to
somebody who is no neighbour any more comes back; a node without `returned` has lost it.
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
from .identity import SET, attributes, encoders, identity, is_copy, node_identity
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
MUST_ANSWER: Final = (
    "receive",
    "timeout",
    "noted",
)  # to somebody who has no such method it is said
MAY_WAIT: Final = ("receive", "timeout")  # LATER is an answer to these alone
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


@dataclass(frozen=True, slots=True, eq=False)
class Place:
    """A node, its neighbours, and whether it runs.  All drivers call nodes through `react`."""

    node: Any
    links: frozenset[str]
    up: bool = True

    def __eq__(self, other: object) -> bool:
        return type(other) is Place and identity(self) == identity(other)

    def __hash__(self) -> int:
        return hash(identity(self))

    def linked(self, other: str) -> bool:
        """The node takes its link to the other for up."""
        return other in self.links

    def with_link(self, other: str) -> Place:
        """The link is up."""
        return replace(self, links=self.links | {other})

    def without_link(self, other: str) -> Place:
        """The link is down."""
        return replace(self, links=self.links - {other})

    def react(
        self,
        me: str,
        event: str,
        *arguments: Any,
        known: Collection[str] | None = None,
        order: SendOrder = FIFO,
    ) -> tuple[tuple[Place, Any], ...]:
        """Each possible answer: the place as it is then, and what is sent from there.

        None at all means LATER.  `known` are those who may ever be neighbours.  Raises ModelError
        for what is no answer, and whatever the node raises.
        """
        where = HandlerCall(me, event, arguments)
        if method_of(self.node, event) is None:
            if event in MUST_ANSWER:
                kind = type(self.node).__name__
                raise ModelError(f"{where}: {kind} has no method `{event}`; write one")
            return ((self, ()),)
        found: list[tuple[Place, tuple[Any, ...]]] = []
        if known is not None and method_of(self.node, "returned") is not None:
            order = SendOrder(order.is_fifo, {*order.observed, *({*known} - self.links)})
        for node, sends in handler_outcomes(where, self.node, order):
            if type(node) is not type(self.node):
                kind = type(self.node).__name__
                raise ModelError(
                    f"{where} answers {node!r}, which is no {kind}; answer a node, or (node, sends)"
                )
            see_that_it_is_frozen(node, where)
            possible: list[tuple[Place, tuple[Any, ...]]] = [(Place(node, self.links, self.up), ())]
            for send in sends:
                see_that_it_is_frozen(send, where)
                if isinstance(send, REQUESTS):
                    possible = [(then, (*out, send)) for then, out in possible]
                    continue
                if known is not None and send[0] not in known:
                    others = ", ".join(sorted({*known} - {me}))
                    but = f" but {others}" if others else ""
                    raise ModelError(
                        f"{where} sends {send!r}: {me} is never linked with anybody{but}"
                    )
                if send[0] in self.links:
                    possible = [(then, (*out, send)) for then, out in possible]
                elif method_of(node, "returned") is not None:
                    possible = [
                        (last, (*out, *more))
                        for then, out in possible
                        for last, more in then.react(
                            me, "returned", *send, known=known, order=order
                        )
                    ]
            found += possible
        if not found and event not in MAY_WAIT:
            raise ModelError(f"{where} answers LATER, but only receive and timeout can be put off")
        return tuple(found)


def encode_place(place: Place) -> str:
    return f"Place({node_identity(place.node)},{identity(place.links)},{place.up})"


encoders[Place] = encode_place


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


def call_timers(place: Place) -> Any:
    """Return the node's timers, in an order that is the same in every process."""

    def key(timers: Any) -> frozenset[str]:
        return frozenset(map(identity, timers.items()) if isinstance(timers, Mapping) else ())

    where, guard = f"{type(place.node).__name__}.timers()", MutationGuard(place.node, ())
    timers = place.node.timers()
    guard.verify(where)
    if SET in guard.encoding:
        return call_order_free(where, methodcaller("timers"), place.node, key)
    return timers


def outcome_key(outcome: Outcome) -> str:
    return node_identity(outcome[0]) + identity(outcome[1])


def require_repeatable(where: HandlerCall, first: list[Outcome], second: list[Outcome]) -> None:
    if is_copy((*first,), (*second,)) or [*map(outcome_key, first)] == [*map(outcome_key, second)]:
        return
    if shown(first) == shown(second) or " at 0x" in shown(first):
        raise ModelError(
            f"{where} returns a different object on each call, in {shown(first)}; define functions"
            " and sentinels outside the handler, and use frozen dataclasses with eq=True for data"
        )
    raise ModelError(
        f"{where} answers {shown(first)}, and {shown(second)} when it is asked again: a node"
        " may depend on nothing but itself and what it is told"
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
        return answers(handler(*arguments), node, where)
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
    """Looked up on the class, since a field may be called `sent`."""
    return getattr(node, name) if callable(getattr(type(node), name, None)) else None


def answers(answer: Any, node: Any, where: HandlerCall | str) -> list[tuple[Any, tuple[Any, ...]]]:
    """What a method answered, as (node, sends) for each possibility; none for LATER."""
    if answer is LATER:
        return []
    if answer is None:
        return [(node, ())]
    if isinstance(answer, GeneratorType):
        return [
            one for each in yielded(answer, where) or [None] for one in answers(each, node, where)
        ]
    if type(answer) in (CoroutineType, AsyncGeneratorType):
        if isinstance(answer, CoroutineType):
            answer.close()
        raise ModelError(f"{where} answers later, by itself: write `def`, and not `async def`")
    if type(answer) is not tuple:
        return [(answer, ())]
    if len(answer) != 2:
        raise ModelError(f"{where} answers {answer!r}: a node, or (node, sends), is meant")
    return [(answer[0], told(answer[1], where))]


def yielded(answer: GeneratorType[Any, None, Any], where: HandlerCall | str) -> list[Any]:
    """All that a generator yields; what it returns would be lost."""

    def every() -> Iterator[Any]:
        lost = yield from answer
        if lost is not None:
            raise ModelError(f"{where} yields its answers, so `return {lost!r}` is lost: yield it")

    return bounded(every(), where, "alternatives")


def bounded(items: Iterable[Any], where: HandlerCall | str, what: str) -> list[Any]:
    """Return the items of an iterator. Raises ModelError if it does not seem to end."""
    taken = list(islice(items, MAX_YIELDS + 1))
    if len(taken) > MAX_YIELDS:
        raise ModelError(f"{where} yields more than {MAX_YIELDS:,} {what}; does its loop end?")
    return taken


def told(sends: Any, where: HandlerCall | str) -> tuple[Any, ...]:
    """The sends of an answer.  Raises ModelError for what is none."""
    if type(sends) is not list and (isinstance(sends, str) or not isinstance(sends, Iterable)):
        raise ModelError(f"{where} sends {sends!r}: a list of (to, message) is meant")
    found = tuple(sends if type(sends) in (list, tuple) else bounded(sends, where, "sends"))
    if type(sends) is set or type(sends) is frozenset:
        found = tuple(sorted(found, key=identity))
        receivers = [send[0] for send in found if isinstance(send, tuple) and send]
        if len({*receivers}) < len(receivers):
            raise order_error(where, "because it returns its sends to one node as a set")
    for send in found:
        pair = isinstance(send, tuple) and len(send) == 2
        if (pair and isinstance(send[0], str)) or isinstance(send, REQUESTS):
            continue
        if pair and send[0] is None:
            raise ModelError(f"{where} answers the outside: who tells a node something is None")
        raise ModelError(f"{where} sends {found!r}: a list of (to, message) is meant")
    return found


def see_that_it_is_frozen(value: Any, where: HandlerCall | str) -> None:
    """Raises ModelError where something in it can change."""
    try:
        hash(value)
    except TypeError:
        part, inside = culprit(value)
        raise ModelError(
            f"{where}: {part}{inside!r} is a {type(inside).__name__}, which can change; use a"
            " tuple, a frozenset or a frozen dataclass"
        ) from None


def culprit(value: Any, name: str = "") -> tuple[str, Any]:
    """The innermost part that can change, and how it is called."""
    parts: list[tuple[str, Any]] = []
    if is_dataclass(value):
        parts = [(f"field {field.name}: ", getattr(value, field.name)) for field in fields(value)]
    elif isinstance(value, tuple):
        parts = [(name, part) for part in value]
    for label, part in parts:
        try:
            hash(part)
        except TypeError:
            return culprit(part, label)
    return name, value


def shown(given: list[tuple[Any, tuple[Any, ...]]]) -> str:
    """Answers in short."""
    texts = [f"{node} and sends {list(sends)}" if sends else f"{node}" for node, sends in given]
    return " or ".join(texts) or "LATER"


def misspelt(kind: type) -> Iterator[str]:
    """Yield an error for each unused method, also inherited, whose name resembles a handler's."""
    members = {name: value for base in kind.__mro__[-2::-1] for name, value in vars(base).items()}
    for name, value in members.items():
        if callable(value) and name not in METHODS and not name.startswith("__"):
            near = get_close_matches(name, METHODS, 1, 0.8)
            bare = name.lower().removeprefix("on").removeprefix("handle").strip("_")
            missing = [method for method in (*near, bare) if method in PARAMETERS.keys() - members]
            meant = missing or (near if name in vars(kind) else [])
            if meant and not calls_method(kind, name):
                yield f"{kind.__name__}.{name} is called by nobody; did you mean {meant[0]}?"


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
            what, is_handler = "a field", callable(getattr(node, name)) != callable(member)
        elif member is None or callable(member) or isinstance(member, MemberDescriptorType):
            continue
        elif getter := getattr(member, "fget", None) or getattr(member, "func", None):
            has_parameters = hasattr(getter, "__code__") and getter.__code__.co_argcount > 1
            what, is_handler = "a property", has_parameters or is_reaction(node, name)
        else:
            what, is_handler = "a class attribute", False
        if is_handler or (name == "timers" and has_timeout and not callable(member)):
            expected = ", ".join(filter(None, ("self", parameters)))
            yield (
                f"{kind.__name__}.{name} is {what}, so it is never called as a handler; write"
                f" def {name}({expected}), and give data another name"
            )
    if has_timeout and not hasattr(node, "timers") and not calls_method(kind, "timeout"):
        yield (
            f"{kind.__name__}.timeout is never called, because no timer is set; write"
            " def timers(self), which returns {name: seconds}"
        )


def is_reaction(node: Any, name: str) -> bool:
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


def dropped(kind: type) -> Iterator[str]:
    """Answers that the methods of a node's class work out and drop, for want of a `return`."""
    for name in METHODS:
        try:
            source = ast.parse(dedent(getsource(getattr(kind, name))))
        except (AttributeError, OSError, SyntaxError, TypeError):  # none there, or not in a file
            continue
        names = [part for part in ast.walk(source) if isinstance(part, ast.Name)]
        read = {part.id for part in names if isinstance(part.ctx, ast.Load)}
        for line in ast.walk(source):
            if isinstance(line, ast.Assign):
                if any(getattr(to, "id", None) in (None, "_", *read) for to in line.targets):
                    continue
            elif not isinstance(line, ast.Expr):
                continue
            made = next(iter(getattr(line.value, "elts", [line.value])), None)  # of (node, sends)
            called = ast.unparse(made.func) if isinstance(made, ast.Call) else ""
            if called.split(".")[-1] in ("replace", kind.__name__):
                answer = ast.unparse(line.value)
                yield f"{kind.__name__}.{name} drops its answer: write `return {answer}`"
