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
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, fields, is_dataclass, replace
from difflib import get_close_matches
from inspect import getsource, signature
from textwrap import dedent
from types import CoroutineType, GeneratorType
from typing import Any, Final, TypeAlias, TypeVar

from .errors import HandlerError, ModelError, RoamcheckError

PARAMETERS: Final = {  # of each handler, after self
    "start": "",
    "receive": "sender, message",
    "timers": "",
    "timeout": "name",
    "link_up": "other",
    "opened": "other, instead_of",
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


Mistake = ModelError  # its name in release 0.1


class Later:
    """The type of LATER."""

    def __repr__(self) -> str:
        return "LATER"


LATER: Any = Later()


@dataclass(frozen=True, slots=True)
class Note:
    """Among the sends: a ghost for another node's record, such as "this is owed to you".

    Only properties read what it leaves there.
    """

    to: str
    word: Any


@dataclass(frozen=True, slots=True)
class Open:
    """Among the sends: the node opens a link, in a step of its own."""

    other: str


@dataclass(frozen=True, slots=True)
class Close:
    """Among the sends: the node closes a link; with an Open beside it, it goes over."""

    other: str


N = TypeVar("N")
Sends: TypeAlias = Iterable[tuple[str, Any] | Note | Open | Close]
Answer: TypeAlias = N | tuple[N, Sends] | None


@dataclass(frozen=True, slots=True)
class Place:
    """A node, its neighbours, and whether it runs.  All drivers call nodes through `react`."""

    node: Any
    links: frozenset[str]
    up: bool = True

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
        self, me: str, event: str, *arguments: Any, known: Collection[str] | None = None
    ) -> tuple[tuple[Place, Any], ...]:
        """Each possible answer: the place as it is then, and what is sent from there.

        None at all means LATER.  `known` are those who may ever be neighbours.  Raises ModelError
        for what is no answer, and whatever the node raises.
        """
        where = f"{me}.{event}({', '.join(map(repr, arguments))})"
        handler = method_of(self.node, event)
        if handler is None:
            if event in MUST_ANSWER:
                kind = type(self.node).__name__
                raise ModelError(f"{where}: {kind} has no method `{event}`; write one")
            return ((self, ()),)
        found: list[tuple[Place, tuple[Any, ...]]] = []
        given = call_handler(where, handler, arguments, self.node)
        again = call_handler(where, handler, arguments, self.node)
        if given != again:
            raise ModelError(
                f"{where} answers {shown(given)}, and {shown(again)} when it is asked again: a node"
                " may depend on nothing but itself and what it is told"
            )
        for node, sends in given:
            if type(node) is not type(self.node):
                kind = type(self.node).__name__
                raise ModelError(
                    f"{where} answers {node!r}, which is no {kind}; answer a node, or (node, sends)"
                )
            see_that_it_is_frozen(node, where)
            possible: list[tuple[Place, tuple[Any, ...]]] = [(replace(self, node=node), ())]
            for send in sends:
                see_that_it_is_frozen(send, where)
                if isinstance(send, Note | Open | Close):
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
                        for last, more in then.react(me, "returned", *send, known=known)
                    ]
            found += possible
        if not found and event not in MAY_WAIT:
            raise ModelError(f"{where} answers LATER, but only receive and timeout can be put off")
        return tuple(found)


def call_handler(
    where: str, handler: Any, arguments: tuple[Any, ...], node: Any
) -> list[tuple[Any, tuple[Any, ...]]]:
    """Return the handler's outcomes. Raises HandlerError if it raises, ModelError on misuse."""
    try:
        return answers(handler(*arguments), node, where)
    except (Exception, SystemExit) as error:
        raise handler_error(where, handler, arguments, error) from error


def handler_error(
    where: str, handler: Any, arguments: tuple[Any, ...], error: BaseException
) -> BaseException:
    """Return the error to raise for a failed call: a wrong signature is misuse, not a bug."""
    name = where.partition("(")[0].rpartition(".")[2]
    is_bounce_loop = isinstance(error, RecursionError) and name == "returned"
    if isinstance(error, RoamcheckError | MemoryError) or is_bounce_loop:
        return error
    try:
        signature(handler).bind(*arguments)
    except TypeError:
        expected = ", ".join(filter(None, ("self", PARAMETERS.get(name, "..."))))
        return ModelError(f"{where}: wrong signature; expected def {name}({expected})")
    return HandlerError(where, error)


def method_of(node: Any, name: str) -> Any:
    """Looked up on the class, since a field may be called `sent`."""
    return getattr(node, name) if callable(getattr(type(node), name, None)) else None


def answers(answer: Any, node: Any, where: str) -> list[tuple[Any, tuple[Any, ...]]]:
    """What a method answered, as (node, sends) for each possibility; none for LATER."""
    if answer is LATER:
        return []
    if answer is None:
        return [(node, ())]
    if isinstance(answer, GeneratorType):
        return [
            one for each in yielded(answer, where) or [None] for one in answers(each, node, where)
        ]
    if isinstance(answer, CoroutineType):
        answer.close()
        raise ModelError(f"{where} answers later, by itself: write `def`, and not `async def`")
    if type(answer) is not tuple:
        return [(answer, ())]
    if len(answer) != 2:
        raise ModelError(f"{where} answers {answer!r}: a node, or (node, sends), is meant")
    return [(answer[0], told(answer[1], where))]


def yielded(answer: GeneratorType[Any, None, Any], where: str) -> list[Any]:
    """All that a generator yields; what it returns would be lost."""

    def every() -> Iterator[Any]:
        lost = yield from answer
        if lost is not None:
            raise ModelError(f"{where} yields its answers, so `return {lost!r}` is lost: yield it")

    return list(every())


def told(sends: Any, where: str) -> tuple[Any, ...]:
    """The sends of an answer.  Raises ModelError for what is none."""
    if isinstance(sends, str | Note | Open | Close) or not isinstance(sends, Iterable):
        raise ModelError(f"{where} sends {sends!r}: a list of (to, message) is meant")
    found = tuple(sends)
    for send in found:
        pair = isinstance(send, tuple) and len(send) == 2
        if (pair and isinstance(send[0], str)) or isinstance(send, Note | Open | Close):
            continue
        if pair and send[0] is None:
            raise ModelError(f"{where} answers the outside: who tells a node something is None")
        raise ModelError(f"{where} sends {found!r}: a list of (to, message) is meant")
    return found


def see_that_it_is_frozen(value: Any, where: str) -> None:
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
    """Methods of a node's class that nobody calls, and that look as if somebody should."""
    codes = [value.__code__ for value in vars(kind).values() if hasattr(value, "__code__")]
    called = {name for code in codes for name in code.co_names}
    for name, value in vars(kind).items():
        if callable(value) and name not in METHODS and not name.startswith("__"):
            near = get_close_matches(name, METHODS, 1, 0.8)
            if near and name not in called:
                yield f"{kind.__name__}.{name} is called by nobody; did you mean {near[0]}?"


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
