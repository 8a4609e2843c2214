"""Validate the message and node classes that a variant adds to a bundled protocol.

A class is refused if the checker could not store, copy or compare its instances.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import MISSING, fields, is_dataclass
from inspect import ismemberdescriptor
from typing import Any, get_args, get_origin, get_type_hints

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.errors import UsageError
from roamcheck.spec.filters import NAME
from roamcheck.spec.messages import KINDS, EventId
from roamcheck.spec.state import Subscriber

STORABLE = "use int, str, bool, None, Enum, tuple, frozenset, NamedTuple or a frozen dataclass"
UNSTORABLE = (list, dict, set, float, bytes)
# Methods that the user must not define, since the checker calls them without purity checks.
GENERATED = ("__eq__", "__hash__", "__getattribute__", "__getattr__")
GENERATED_IN_STATES = (*GENERATED, "__init__", "__new__", "__post_init__")


def kind_of(cls: type) -> str:
    """Return a message class's name in traces and costs: its `KIND`, or its name in capitals."""
    return getattr(cls, "KIND", cls.__name__.upper().strip("_"))


def undeclared_event(cls: type) -> str:
    name = cls.__name__
    return (
        f"{name} has an event. If it carries the event, add returned={{{name}: function}} for a"
        f" link that fails; if it only names it, returned={{{name}: None}}"
    )


def require_message(cls: Any) -> None:
    if isinstance(cls, type) and cls in KINDS:
        return
    require_record(cls, "a message", GENERATED)
    if parent := next((base for base in cls.__mro__ if base in KINDS), None):
        raise UsageError(
            f"variant: {cls.__name__} would pass for a {parent.__name__}; copy its fields instead"
            f' of inheriting them, and add KIND = "{KINDS[parent]}"'
        )
    kind = kind_of(cls)
    if not isinstance(kind, str) or not NAME.fullmatch(kind):
        raise UsageError(f'variant: give {cls.__name__} a short name, as in KIND = "HELLO"')


def require_state(cls: Any, parent: type) -> None:
    name = getattr(cls, "__name__", repr(cls))
    if parent not in getattr(cls, "__mro__", ()):
        raise UsageError(f"variant: {name} must be a subclass of {parent.__name__}")
    require_record(cls, "a local state", GENERATED_IN_STATES)
    bundled: Any = next(base for base in parent.__mro__ if base not in own_bases(parent))
    inherited = {field.name: field for field in fields(bundled)}
    for field in fields(cls):
        where = f"{name}.{field.name}"
        if field.name not in inherited:
            if field.default is MISSING and field.default_factory is MISSING:
                raise UsageError(f"variant: give {where} a default, for a new node")
            if field.default_factory is not MISSING:
                require_constant(where, field.default_factory(), field.default_factory())
        elif issubclass(cls, Subscriber) and field is not inherited[field.name]:
            raise UsageError(
                f"variant: {where} is already a field of {bundled.__name__}; rename it"
            )
        elif field is inherited[field.name] and not ismemberdescriptor(getattr(cls, field.name)):
            raise UsageError(f"variant: {where} hides a field of {parent.__name__}; rename it")


def require_constant(where: str, first: object, second: object) -> None:
    if isinstance(first, UNSTORABLE):
        raise UsageError(f"variant: {where} is a {type(first).__name__}; {STORABLE}")
    if first != second:
        raise UsageError(f"variant: the default of {where} varies; give it a constant")


def require_record(cls: Any, role: str, generated: tuple[str, ...]) -> None:
    name = getattr(cls, "__name__", repr(cls))
    options = vars(cls).get("__dataclass_params__") if isinstance(cls, type) else None
    if options is None or not options.frozen or not options.eq:
        raise UsageError(f"variant: {name} is {role}; declare it with @dataclass(frozen=True)")
    for base in own_bases(cls):
        for method in generated:
            function = vars(base).get(method)
            code = getattr(getattr(function, "__func__", function), "__code__", None)
            if code is not None and code.co_filename != "<string>":  # "<string>": from `dataclass`
                raise UsageError(f"variant: {name} is {role}, and cannot have its own {method}")
    for where, hint in parts(cls, name, seen=set()):
        if (kind := get_origin(hint) or hint) in UNSTORABLE:
            raise UsageError(f"variant: {where} is a {kind.__name__}; {STORABLE}")
        for field in fields(hint) if isinstance(hint, type) and is_dataclass(hint) else ():
            if not field.compare or not field.init:
                option = "init" if field.compare else "compare"
                raise UsageError(f"variant: remove {option}=False from {where}.{field.name}")


def mentions_event(cls: type) -> bool:
    return any(hint is EventId for _, hint in parts(cls, cls.__name__, seen=set()))


def own_bases(cls: type) -> list[type]:
    return [base for base in cls.__mro__[:-1] if not base.__module__.startswith(roles.SPEC)]


def parts(hint: Any, where: str, seen: set[type]) -> Iterator[tuple[str, Any]]:
    """Yield a type and all that it contains, each with the field in which it occurs."""
    yield where, hint
    if not isinstance(hint, type) or not (is_dataclass(hint) or hasattr(hint, "_fields")):
        for argument in get_args(hint):
            yield from parts(argument, where, seen)
    elif hint not in seen:
        seen.add(hint)
        hints = resolved_annotations(hint)
        names = [f.name for f in fields(hint)] if is_dataclass(hint) else getattr(hint, "_fields")  # noqa: B009
        for name in names:
            yield from parts(hints.get(name), f"{hint.__name__}.{name}", seen)


def resolved_annotations(cls: type) -> dict[str, Any]:
    """Return the evaluated annotations of `cls`, and store them in place of string annotations.

    A string could not be evaluated later. That needs the user's module, which is not in
    `sys.modules` during a search, and which a Spark executor lacks entirely.
    """
    try:
        hints = get_type_hints(cls, include_extras=True)
    except (NameError, TypeError, SyntaxError) as error:
        raise UsageError(
            f"variant: cannot read the annotations of {cls.__name__}: {error}; define or import"
            " that type at the top of the file"
        ) from None
    for base in own_bases(cls):
        if names := [*getattr(base, "__annotations__", ())]:
            base.__annotations__ = {name: hints[name] for name in names}
    return hints
