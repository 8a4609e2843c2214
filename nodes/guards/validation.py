"""Detect common mistakes in a user's subclass of `Node`, such as a misspelled handler or setting.

This covers the settings in the class attributes `durable`, `ignore` and `stubs`. Each mistake is
yielded as a `LintProblem` (see `lint.py`), which is a warning if it has a code, and otherwise an
error.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from inspect import isabstract
lazy from difflib import get_close_matches

from roamcheck.nodes.class_node import Node, names_attributes
from roamcheck.nodes.handlers import HANDLERS, fits_method, has_method, has_user_method
from roamcheck.nodes.support.inspection import is_a
from roamcheck.nodes.values.identity import attributes
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .lint import (
    LintProblem,
    Mentions,
    discarded_results,
    hidden_handlers,
    ignored_settings,
    is_stub_table,
    own_bases,
    similar_names,
    unpaired_handlers,
    wrong_signatures,
)

SETTINGS = ("durable", "ignore", "stubs")
NO_TIMER = "no timer is set; write def timers(self), or call self.set_timer"


def node_class_findings(
    kind: type[Node], mentions: Mentions, may_restart: bool
) -> Iterator[LintProblem]:
    """Report each declaration that would be ignored or cannot work."""
    name = kind.__name__
    yield from similar_names(kind, mentions)
    yield from discarded_results(kind)
    for setting in ("durable", "ignore"):
        value = getattr(kind, setting)
        is_collection = isinstance(value, Collection) and not isinstance(value, str)
        if not is_collection or not all(isinstance(item, str) for item in value):
            yield LintProblem(
                f'{name}.{setting} must be a tuple of names, such as ("log",), got {value!r}'
            )
    yield from hidden_declarations(kind)
    if isabstract(kind):
        yield LintProblem(f"{name} is an abstract class")
    defined = {event for event in HANDLERS if has_method(kind, event)}
    # `restart` is not a handler of a `Node`. Nor is `act`, unless the class also has `actions`.
    if "restart" in defined:
        defined.remove("restart")
        is_dead = "restart" not in mentions
        if is_dead or (may_restart and fits_method(kind, "restart", "restart")):
            yield LintProblem(
                f"{name}.restart is not called after a crash: list the attributes that survive in"
                " `durable`, recover in start(), and rename restart",
                None if is_dead else Code.MISPLACED_SETTING,
                subject=f"{name}.restart",
            )
    if "act" in defined and "actions" not in defined and "act" in mentions:
        defined.remove("act")
        yield from unpaired_handlers(kind, [("act", "actions")])
    for event, needed in (("timers", "timeout"), ("actions", "act"), ("act", "actions")):
        if event in defined and needed not in defined:
            yield LintProblem(f"{name} has {event}(), but no method `{needed}`; write one")
    # Check only a `timeout` that the user wrote. A runtime sets its own timers, and looking for a
    # mention of `set_timer` would scan all of its libraries.
    if has_user_method(kind, "timeout") and "timers" not in defined:
        yield from idle_timeout(kind, mentions)
    yield from wrong_signatures(kind, sorted(defined))


def hidden_declarations(kind: type[Node]) -> Iterator[LintProblem]:
    """Warn of each declaration that `Node` hides.

    In `class A(Node, Mixin)`, `Node` hides the settings of `Mixin`. A node's name also hides a
    method called `name`.
    """
    for base in kind.__mro__[kind.__mro__.index(Node) + 1 :]:
        for setting in SETTINGS:
            value = vars(base).get(setting)
            if isinstance(value, Collection) and value and not getattr(kind, setting):
                yield LintProblem(
                    f"{base.__name__}.{setting} has no effect in {kind.__name__}; list"
                    f" {base.__name__} before Node among its bases",
                    Code.MISPLACED_SETTING,
                    subject=f"{kind.__name__}.{setting}",
                )
    if has_method(kind, "name"):
        text = f"{kind.__name__}.name is hidden by the node's name; rename the method"
        yield LintProblem(text, Code.RESERVED_NAME, subject=f"{kind.__name__}.name")


def idle_timeout(kind: type[Node], mentions: Mentions) -> Iterator[LintProblem]:
    """Report a `timeout` handler for which nothing sets a timer. The class has no `timers`."""
    name = kind.__name__
    if isinstance(getattr(kind, "timers", None), property):
        yield LintProblem(
            f"{name}.timers is a property, so it is never called; write def timers(self)"
        )
    # If the class has `timers` as data, only a search can show whether any timer is set.
    if not hasattr(kind, "timers") and "set_timer" not in mentions and "timers" not in mentions:
        yield LintProblem(
            f"{name}.timeout is not used as a handler: {NO_TIMER}",
            Code.UNUSED_HANDLER,
            subject=f"{name}.timeout",
        )


def timers_as_data(kind: type[Node]) -> CodedWarning:
    subject = f"{kind.__name__}.timers"
    return CodedWarning(Code.UNUSED_HANDLER, f"{subject} is data, so {NO_TIMER}", subject)


def misspelled_settings(
    kind: type[Node], stored: Collection[str], mentions: Mentions
) -> Iterator[LintProblem]:
    """Warn of each unused class attribute that looks like a misspelled setting."""
    members = {name: value for base in own_bases(kind) for name, value in vars(base).items()}
    for name, value in members.items():
        if name in SETTINGS or name.startswith("__") or not is_a(value, Collection):
            continue
        # The first word is compared as well, for names such as `durable_fields`.
        spelling = name.lower().strip("_")
        words = spelling, spelling.partition("_")[0]
        similar = {match for word in words for match in get_close_matches(word, SETTINGS, 1, 0.75)}
        for setting in sorted(similar):
            fits = is_stub_table(value) if setting == "stubs" else names_attributes(value, stored)
            if fits and value != getattr(kind, setting) and name not in mentions:
                text = f"{kind.__name__}.{name} has no effect; did you mean {setting}?"
                yield LintProblem(text, Code.MISPLACED_SETTING, subject=f"{kind.__name__}.{name}")


def node_findings(node: Node, original: type[Node], mentions: Mentions) -> Iterator[LintProblem]:
    """Report the attributes of a node instance that have no effect.

    `original` is the class that the node had at first, since a node may change its class.
    """
    kind = type(node)
    yield from hidden_handlers(node, mentions)
    if not kind.stubs.items() <= original.stubs.items():
        yield LintProblem(
            f"{kind.__name__}.stubs has no effect on a node that began as a {original.__name__};"
            " define the stubs in a common base class",
            Code.MISPLACED_SETTING,
            subject=f"{kind.__name__}.stubs",
        )
    stored = attributes(node)
    yield from misspelled_settings(kind, stored, mentions)
    # Warn if the node's name hides a class attribute `name`. Allow "", which is a placeholder for
    # type checkers. Allow a dataclass field's default too, since it is meant to be replaced.
    declared = getattr(kind, "name", "")
    is_hidden = isinstance(declared, str) and declared not in ("", stored.get("name"))
    if is_hidden and "name" not in getattr(kind, "__dataclass_fields__", ()) and "name" in mentions:
        yield LintProblem(
            f"{kind.__name__}.name = {declared!r} is hidden by the node's name, which is its key in"
            " the network; rename the attribute",
            Code.RESERVED_NAME,
            subject=f"{kind.__name__}.name",
        )
    for name in ignored_settings(node, stored):
        if name in stored and stored[name] != getattr(kind, name):
            yield LintProblem(
                f"self.{name} has no effect in {kind.__name__}; set {name} in the class body",
                Code.MISPLACED_SETTING,
                subject=f"{kind.__name__}.{name}",
            )
