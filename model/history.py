"""Check that the operations of a protocol's clients are linearizable, with the monitor `History`.

A history is linearizable if each call can take effect at one instant before its return, so that a
sequential specification gives the same results (Herlihy and Wing, 1990). Storing the whole history
would multiply the states to search. So the monitor keeps only the pending calls and every
*configuration* (as in Lowe's just-in-time linearization): a state of the specification, with the
results of the pending calls that have already taken effect.

* A call adds all configurations that follow if pending calls take effect, in any order.
* A return keeps the configurations in which its call has taken effect with that result. If there is
  none, the history is not linearizable.
* A client that calls again abandons its pending call, which may still take effect at any time.

The monitor computes on *forms*, which are hashable encodings of the user's values. But it stores
sets of real objects, because symmetry reduction renames the nodes in them, which would break any
sorted order.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import cache
from types import MethodType
from typing import Any, NamedTuple

from roamcheck.nodes.class_node import Blueprint, Node, handler_effects
from roamcheck.nodes.errors import ModelError, as_assertion
from roamcheck.nodes.objects.forms import Form, UnsupportedState
from roamcheck.nodes.objects.freezing import freeze
from roamcheck.nodes.objects.thawing import thaw
from roamcheck.nodes.values.sets import CHOICE_SETS

from .support.text import stable_repr


@dataclass(frozen=True, init=False, repr=False)
class Call:
    """A note for a `History`: `client` begins the operation `method(*args, **kwargs)`."""

    client: Any
    method: str
    args: tuple[Any, ...]
    kwargs: tuple[tuple[str, Any], ...]  # pairs, so that a frozen node can send it

    def __init__(self, client: Any, method: str, /, *args: Any, **kwargs: Any) -> None:
        vars(self).update(client=client, method=method, args=args, kwargs=tuple(kwargs.items()))

    def argument_texts(self) -> list[str]:
        keywords = (f"{name}={stable_repr(value)}" for name, value in self.kwargs)
        return [*map(stable_repr, self.args), *keywords]

    def operation_text(self) -> str:
        """Return the call as its client would write it, such as "put('x', 1)"."""
        return f"{self.method}({', '.join(self.argument_texts())})"

    def __repr__(self) -> str:
        parts = [stable_repr(self.client), stable_repr(self.method), *self.argument_texts()]
        return f"Call({', '.join(parts)})"


@dataclass(frozen=True)
class Return:
    """A note for a `History`: the latest call of `client` ends with the result `value`."""

    client: Any
    value: Any = None


@dataclass(eq=False)
class Member:
    """Wraps a value, so that a set can hold it even if it is unhashable or equals another."""

    value: Any


def as_set(values: Iterable[Any]) -> frozenset[Member]:
    return frozenset(map(Member, values))


def values_in(members: frozenset[Member]) -> list[Any]:
    """Return the wrapped values in any order, without making the checker try every order."""
    return [member.value for member in frozenset.__iter__(members)]


@dataclass(eq=False)
class Failure:
    """The first return that no order of the calls explains."""

    returned: Return
    call: Call | None  # None if the client had none pending
    allowed: frozenset[Member] = frozenset()  # the results that the call could have had
    errors: frozenset[Member] = frozenset()  # if `allowed` is empty: the exceptions' class names

    def expectation(self) -> str:
        """Say what should have happened, as in "must return 1"."""
        if self.call is None:
            return "no call is pending"
        if self.allowed:
            return f"must return {alternatives(map(stable_repr, values_in(self.allowed)))}"
        return f"the specification raises {alternatives(values_in(self.errors))}"

    def __str__(self) -> str:
        subject = client_text(self.returned.client)
        if self.call is not None:
            subject += f"'s {self.call.operation_text()}"
        return f"{subject} returns {stable_repr(self.returned.value)}, but {self.expectation()}"


def alternatives(texts: Iterable[str]) -> str:
    return " or ".join(sorted(set(texts)))


def client_text(client: Any) -> str:
    return client if isinstance(client, str) else stable_repr(client)


class History(Node):
    """A monitor that compares the clients' operations with a sequential specification.

        class Register:
            def __init__(self): self.value = None
            def put(self, value): self.value = value
            def get(self): return self.value

        self.note("history", Call(self.name, "put", 1))  # in a client
        self.note("history", Return(self.name, None))

        Network({..., "history": History(Register)}, always=[linearizable])

    `specification(*args, **kwargs)` builds the object in its initial state. A call cannot take
    effect in a state in which its method raises. One that never returns may or may not take effect.
    """

    durable = ("pending", "possible", "failure")  # forgetting the past would hide violations

    def __init__(self, specification: Callable[..., Any], /, *args: Any, **kwargs: Any) -> None:
        if not callable(specification):
            raise ModelError(
                "History needs a class, or a function that builds the specification, as in"
                f" History(Register); got {stable_repr(specification)}"
            )
        state = specification(*args, **kwargs)
        if state is None or isinstance(state, Blueprint):
            found = "None" if state is None else "a Node"
            raise ModelError(f"the specification is {found}: build an object of an ordinary class")
        codec = Codec()
        self.pending: frozenset[Member] = frozenset()  # of calls
        self.possible = codec.store([Configuration(codec.freeze(state, "the specification"))])
        self.failure: Failure | None = None

    def noted(self, word: Call | Return) -> None:
        if not isinstance(word, Call | Return):
            raise ModelError(
                "a History takes only Call(client, method, ...) and Return(client, value)"
            )
        if self.failure is not None:
            return
        codec = Codec()
        search = Linearizations(codec, values_in(self.pending), codec.load(self.possible))
        if isinstance(word, Call):
            search.begin(word)
        else:
            self.failure = search.end(word)
        # After a failure nothing else matters, and forgetting it saves states.
        self.pending = as_set(() if self.failure else map(codec.thaw, search.pending.values()))
        self.possible = codec.store(() if self.failure else search.possible)


def linearizable(each_history: History) -> bool | str:
    """the history is linearizable

    This property, for `always`, fails at the first return that no order of the calls explains. It
    applies to every `History` in the network. Traces quote the line above as its description.
    """
    # The parameter is not called `history`: that would select only the node of this name.
    return True if each_history.failure is None else str(each_history.failure)


class Configuration(NamedTuple):
    """One way in which the calls so far may have taken effect."""

    state: Form  # of the specification
    results: frozenset[tuple[Form, Form]] = frozenset()  # (client, result) of pending calls
    abandoned: tuple[Form, ...] = ()  # sorted; calls that were given up, but may yet take effect

    def result_of(self, client: Form) -> Form | None:
        """Return the result of the client's pending call, or None if that has had no effect yet."""
        return dict(self.results).get(client)

    def without_result(self, client: Form) -> Configuration:
        return self._replace(results=frozenset(pair for pair in self.results if pair[0] != client))


def in_order(forms: Iterable[Form]) -> tuple[Form, ...]:
    return tuple(sorted(forms, key=repr))  # the parts of forms have mixed types


class Codec:
    """Converts between values and forms, as the running handler's network does.

    `copy.deepcopy` would not do: it copies sentinels, and shares the variables of closures.
    """

    def __init__(self) -> None:
        self.effects = handler_effects("History", ("__init__", "restart"))

    def freeze(self, value: Any, noun: str = "a value") -> Form:
        """Return the form of a value. Raises ModelError, naming it by `noun`."""
        try:
            frozen = self.effects.unguarded(freeze, value, self.effects.references)
        except UnsupportedState as error:
            raise ModelError(f"{noun}{error.path} is {error}: use plain data") from None
        if not frozen.is_thawable:
            raise ModelError(f"{noun} is or holds a generator or the like: use plain data")
        return frozen.form

    def thaw(self, form: Form) -> Any:
        """Rebuild the value that `form` encodes. Its sets detect any dependence on their order."""
        return self.effects.unguarded(thaw, form, self.effects.references, CHOICE_SETS)

    def store(self, configurations: Iterable[Configuration]) -> frozenset[Member]:
        """Convert the configurations to the set of real objects that the monitor stores.

        They share no object, since the checker would count that sharing as part of the state.
        """
        return as_set(
            (
                self.thaw(state),
                as_set((self.thaw(client), self.thaw(result)) for client, result in results),
                as_set(map(self.thaw, abandoned)),
            )
            for state, results, abandoned in configurations
        )

    def load(self, stored: frozenset[Member]) -> list[Configuration]:
        """Undo `store`."""
        return [
            Configuration(
                self.freeze(state),
                frozenset((self.freeze(c), self.freeze(r)) for c, r in values_in(results)),
                in_order(map(self.freeze, values_in(abandoned))),
            )
            for state, results, abandoned in values_in(stored)
        ]


class Effect(NamedTuple):
    """What a call does in one state of the specification."""

    state: Form
    result: Form


class Linearizations:
    """The pending calls and configurations of a `History`, while it handles one Call or Return."""

    def __init__(self, codec: Codec, pending: list[Call], possible: list[Configuration]) -> None:
        self.codec = codec
        self.pending = {codec.freeze(call.client): codec.freeze(call) for call in pending}
        self.possible = possible
        self.effect = cache(self.apply)

    def begin(self, call: Call) -> None:
        """Add a call, and let the calls take effect in every order."""
        client = self.codec.freeze(call.client)
        if client in self.pending:
            self.abandon(client)
        self.pending[client] = self.codec.freeze(call)
        # A fixed order of the specification's calls keeps this handler repeatable.
        queue = sorted(self.possible, key=lambda configuration: repr(configuration.state))
        seen = set(queue)
        for configuration in queue:  # the queue grows during the loop
            for successor in self.successors(configuration):
                if successor not in seen:
                    seen.add(successor)
                    queue.append(successor)
        self.possible = most_general(queue)

    def abandon(self, client: Form) -> None:
        """Stop waiting for a client's pending call to return. The call may still take effect."""
        call = self.codec.thaw(self.pending.pop(client))
        anonymous = self.codec.freeze(Call(None, call.method, *call.args, **dict(call.kwargs)))
        self.possible = [
            configuration._replace(abandoned=in_order((*configuration.abandoned, anonymous)))
            if configuration.result_of(client) is None
            else configuration.without_result(client)
            for configuration in self.possible
        ]

    def end(self, returned: Return) -> Failure | None:
        """Keep the configurations that explain a return, or say why there is none."""
        client = self.codec.freeze(returned.client)
        call = self.pending.pop(client, None)
        if call is None:
            return Failure(returned, call=None)
        results = in_order(filter(None, {each.result_of(client) for each in self.possible}))
        # Comparing forms also matches NaN, and objects whose class defines no `==`.
        actual = self.codec.freeze(returned.value)
        equal = {r for r in results if r == actual or self.codec.thaw(r) == returned.value}
        if not equal:
            # If `results` is empty, the call raises in every possible state of the specification.
            states = () if results else in_order(each.state for each in self.possible)
            return Failure(
                returned,
                self.codec.thaw(call),
                allowed=as_set(map(self.codec.thaw, results)),
                errors=as_set({self.effect(state, call) for state in states}),
            )
        self.possible = most_general(
            each.without_result(client) for each in self.possible if each.result_of(client) in equal
        )
        return None

    def successors(self, configuration: Configuration) -> Iterator[Configuration]:
        """Yield what follows if one more call takes effect."""
        state, results, abandoned = configuration
        for client in in_order(self.pending):
            if configuration.result_of(client) is None:
                effect = self.effect(state, self.pending[client])
                if isinstance(effect, Effect):
                    yield Configuration(
                        effect.state, results | {(client, effect.result)}, abandoned
                    )
        for index, call in enumerate(abandoned):
            effect = self.effect(state, call)
            # Skip an abandoned call that changes nothing: `most_general` would drop the result.
            if isinstance(effect, Effect) and effect.state != state:
                yield Configuration(
                    effect.state, results, abandoned[:index] + abandoned[index + 1 :]
                )

    def apply(self, state: Form, operation: Form) -> Effect | str:
        """Run a call on a copy of a state. If it raises, return the name of the exception's class.

        The orders that are tried include some that never happened, such as a `pop` before the
        concurrent `push`. So an exception only rules the order out, which cannot hide a violation.
        """
        specification = self.codec.thaw(state)
        call = self.codec.thaw(operation)
        kind = type(specification).__name__
        method = getattr(specification, call.method, None) if isinstance(call.method, str) else None
        if not callable(method):
            names = [name for name in dir(type(specification)) if not name.startswith("_")]
            known = [name for name in names if callable(getattr(type(specification), name))]
            raise ModelError(
                f"{kind} has no method {stable_repr(call.method)}; write Call(client, method, ...)"
                f" with one of: {', '.join(known) or '(none)'}"
            )
        try:
            result = method(*call.args, **dict(call.kwargs))
        except ModelError, MemoryError, RecursionError:  # these say nothing about the order
            raise
        except BaseException as raised:
            error = as_assertion(raised)
            if not isinstance(error, Exception):
                raise
            # A traceback that ends here means that the method's body was never entered.
            is_entered = error.__traceback__ is not None and error.__traceback__.tb_next is not None
            if isinstance(error, TypeError) and isinstance(method, MethodType) and not is_entered:
                raise ModelError(f"{error}; correct the arguments of the Call") from None
            return type(error).__name__
        return Effect(
            self.codec.freeze(specification, kind),
            self.codec.freeze(result, f"{kind}.{call.method}()"),
        )


def most_general(configurations: Iterable[Configuration]) -> list[Configuration]:
    """Return the configurations without the redundant ones.

    A configuration is redundant if another differs from it only by having more abandoned calls.
    Abandoned calls need not take effect, so the other configuration allows every future that it
    does.
    """
    groups: defaultdict[Configuration, set[tuple[Form, ...]]] = defaultdict(set)
    for configuration in configurations:
        groups[configuration._replace(abandoned=())].add(configuration.abandoned)
    return [
        common._replace(abandoned=calls)
        for common, group in groups.items()
        for calls in group
        if not any(Counter(calls) < Counter(other) for other in group)
    ]
