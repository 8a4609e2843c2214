"""A name that looks like a handler is honoured, refused or reported, but never silently ignored."""

from dataclasses import dataclass, replace
from functools import partialmethod, singledispatchmethod, wraps

import pytest

from roamcheck import (
    Crash,
    Harness,
    Inject,
    LinkDown,
    LinkUp,
    ModelError,
    Network,
    Node,
    Restart,
    check,
)

GO = Inject("a", "go")
REBOOT = [GO, Crash("a"), Restart("a")]


def untouched(a):
    return not a.count


def run(node, *moves):
    return check(Network({"a": node}, moves=[list(moves)] if moves else [], always=[untouched]))


def is_violated(result):
    return result["untouched"].trace is not None


class Counter(Node):
    def __init__(self):
        self.count = 0

    def receive(self, sender, message):
        pass

    def bump(self, *arguments):
        self.count = 1


@dataclass(frozen=True)
class Worker:
    count: int = 0

    def act(self, action):
        return type(self)(action)

    def receive(self, sender, message):
        return self.act(0)


def test_frozen_node_that_calls_act_itself_keeps_its_actions():
    class Eager(Worker):
        def actions(self):
            return [1]

    assert is_violated(run(Eager()))


def test_actions_with_other_parameters_is_an_ordinary_method_and_act_is_reported():
    class Planner(Worker):
        def actions(self, message):
            return [1]

    result = run(Planner(), GO)
    assert result.is_refused
    assert any("Planner.act is not used as a handler" in text for text in result.warnings)


class Gate(Counter):
    def receive(self, sender, message):
        self.receive = self.bump


def test_handler_assigned_to_the_instance_replaces_that_of_the_class():
    assert run(Gate(), GO).ok
    assert is_violated(run(Gate(), GO, GO))


def test_live_node_calls_the_handler_assigned_to_it():
    gate = Harness(Gate())
    gate.receive(None, "coin")
    gate.receive(None, "push")
    assert gate.node.count == 1


def test_handler_that_only_the_instance_has_gets_a_warning():
    class Early(Counter):
        def __init__(self):
            self.count = 0
            self.start = self.bump

    class Late(Counter):
        def receive(self, sender, message):
            self.link_down = self.bump

    assert_warns(Early(), "Early.start is a field")
    assert_warns(Late(), "Late.link_down is a field", GO)


class Table(Counter):
    timers = {"election": 0.3}  # noqa: RUF012

    def timeout(self, name):
        self.count = 1


def test_timers_given_as_data_get_a_warning():
    class Stored(Counter):
        def __init__(self):
            self.count = 0
            self.timers = {"election": 0.3}

        def timeout(self, name):
            self.count = 1

    for kind in (Table, Stored):
        assert_warns(kind(), "timers is data, so no timer is set")


def arm(node):
    node.set_timer("election", node.timers["election"])


def test_data_called_timers_may_feed_set_timer():
    class Armed(Table):
        def start(self):
            arm(self)

    assert is_violated(run(Armed()))


def test_durable_on_a_frozen_node_gets_a_warning_if_it_can_restart():
    @dataclass(frozen=True)
    class Server:
        durable = ("count",)
        count: int = 0

        def receive(self, sender, message):
            return None

    assert run(Server(), GO).ok
    assert_warns(Server(), "durable applies only to subclasses", *REBOOT)


def test_restart_method_of_a_class_node_is_reported_if_it_can_restart():
    class Resetting(Counter):
        def receive(self, sender, message):
            self.restart()

        def restart(self):
            self.count = 0

    assert not run(Resetting(), GO).warnings
    assert any("not called after a crash" in text for text in run(Resetting(), *REBOOT).warnings)


class Broker(Counter):
    def link_up(self, other, connection=0):
        self.count = connection


@dataclass(frozen=True)
class FrozenBroker:
    count: int = 0

    def link_up(self, other, connection=0):
        return FrozenBroker(connection)


class PeerNamedConnection(Counter):
    def link_up(self, connection="nobody"):
        self.count = connection != "b"


@pytest.mark.parametrize(
    ("kind", "gets_number"), [(Broker, True), (FrozenBroker, True), (PeerNamedConnection, False)]
)
def test_connection_is_filled_in_unless_it_names_another_argument(kind, gets_number):
    moves = [[LinkDown("b", "a"), LinkUp("b", "a")]]
    nodes = {"a": kind(), "b": Counter()}
    result = check(Network(nodes, moves=moves, transport="tcp", always=[untouched]))
    assert is_violated(result) == gets_number


def test_query_may_resemble_a_handler_that_the_class_has():
    class Inbox(Counter):
        def received(self):
            return self.count

    assert run(Inbox(), GO).ok


def test_misspelled_override_is_refused():
    class Typo(Counter):
        def recieve(self, sender, message):
            self.count = 1

    with pytest.raises(ModelError, match="did you mean receive"):
        run(Typo(), GO)


@dataclass(frozen=True)
class FrozenCounter:
    count: int = 0

    def receive(self, sender, message):
        return None

    def bump(self, *arguments):
        return replace(self, count=1)


both_kinds = pytest.mark.parametrize("base", [Counter, FrozenCounter])


def assert_warns(node, text, *moves):
    result = run(node, *moves)
    assert result.is_refused
    assert sum(text in warning for warning in result.warnings) == 1


@both_kinds
def test_query_may_resemble_a_handler_that_the_class_lacks(base):
    class Timed(base):
        def started(self):
            return self.count > 0

    result = run(Timed(), GO)
    assert result.ok
    assert not result.warnings


@both_kinds
def test_similar_method_that_only_a_property_calls_is_only_a_doubt(base):
    class Timed(base):
        def started(self):
            return self.count.bit_length()

    assert check(Network({"a": Timed()}, always=[lambda a: not a.started()])).is_refused


@both_kinds
def test_misspelled_handler_that_the_class_calls_is_reported(base):
    class Typo(base):
        def link_dwn(self, other):
            return self.bump()

        def receive(self, sender, message):
            return self.link_dwn(sender) if self.count else None

    assert_warns(Typo(), "did you mean link_down?", GO)


@both_kinds
def test_handler_name_in_another_style_is_reported(base):
    assert_warns(type("Camel", (base,), {"onLinkDown": base.bump})(), "did you mean link_down?")


@both_kinds
def test_message_handler_that_getattr_finds_may_resemble_a_handler(base):
    class Dispatcher(base):
        def receive(self, sender, message):
            return getattr(self, f"on_{message}")(sender)

        def on_start(self, sender):
            return self.bump()

    assert is_violated(run(Dispatcher(), Inject("a", "start")))


@both_kinds
def test_hook_that_an_inherited_handler_calls_is_not_reported(base):
    class Template(base):
        def receive(self, sender, message):
            return self._receive(sender, message)

    class Concrete(Template):
        def _receive(self, sender, message):
            return None

    assert not run(Concrete(), GO).warnings


@both_kinds
def test_static_and_class_methods_are_handlers(base):
    class Static(base):
        act = partialmethod(base.bump)

        @staticmethod
        def actions():
            return [1]

    class Shared(base):
        timeout = base.bump

        @classmethod
        def timers(cls):
            return {"tick": 1}

    assert is_violated(run(Static()))
    assert is_violated(run(Shared()))


@both_kinds
def test_single_dispatch_handler_dispatches_on_its_argument(base):
    class Dispatcher(base):
        def actions(self):
            return [1]

        @singledispatchmethod
        def act(self, action):
            return None

        @act.register(int)
        def _(self, action):
            return self.bump()

    assert is_violated(run(Dispatcher()))


class Binder:
    """A descriptor that cannot itself be called."""

    def __get__(self, node, kind=None):
        return self if node is None else node.bump


@both_kinds
@pytest.mark.parametrize(
    "member", [property(lambda self: self.bump), property(lambda self, other: None), Binder()]
)
def test_handler_that_is_not_a_method_is_refused(base, member):
    with pytest.raises(ModelError, match=r"link_down is a .*, so it is never called"):
        run(type("Hidden", (base,), {"link_down": member})())


def test_class_node_property_with_effects_is_refused_but_data_is_not():
    class Data(Counter):
        @property
        def sent(self):
            return self.count

    class Effect(Counter):
        @property
        def start(self):
            self.count = 1

    assert not run(Data(), GO).warnings
    with pytest.raises(ModelError, match="start is a property"):
        run(Effect())


@both_kinds
def test_handler_from_getattr_is_reported(base):
    class Proxy(base):
        def __getattr__(self, name):
            if name.startswith("_"):
                raise AttributeError(name)
            return self.bump

    assert_warns(Proxy(), "supplied by __getattr__")


def close_link(other):
    return None


def test_handler_that_a_frozen_node_puts_in_a_field_gets_a_warning():
    @dataclass(frozen=True)
    class Late(FrozenCounter):
        link_down: object = None

        def receive(self, sender, message):
            return replace(self, link_down=close_link)

    network = Network({"a": Late(), "b": Late()}, moves=[GO, LinkDown("a", "b")])
    assert "link_down is a field" in check(network).warnings[0]


def forgetful(handler):
    @wraps(handler)
    def wrapper(*arguments):
        handler(*arguments)

    return wrapper


def test_frozen_node_that_drops_a_result_is_reported():
    class Helper(FrozenCounter):
        def receive(self, sender, message):
            self.bump()

    class Decorated(FrozenCounter):
        receive = forgetful(FrozenCounter.bump)

    assert_warns(Helper(), "write `return self.bump()`", GO)
    assert_warns(Decorated(), "the decorator of Decorated.receive discards", GO)


@both_kinds
def test_call_of_a_generator_that_never_runs_is_reported(base):
    class Lazy(base):
        def work(self):
            yield self.bump()

        def receive(self, sender, message):
            self.work()

    assert_warns(Lazy(), "whose body never runs", GO)


def test_constructor_that_would_not_run_is_refused():
    class Asynchronous(Counter):
        async def __init__(self):
            self.count = 1

    class Singleton(Counter):
        def __new__(cls):
            return object.__new__(cls)

    with pytest.raises(ModelError, match=r"__init__.*async def"):
        run(Asynchronous())
    with pytest.raises(ModelError, match="a is already built"):
        run(Singleton())


def test_timer_table_that_is_never_used_is_reported():
    class Unarmed(Table):
        def link_down(self, other):
            arm(self)

    assert_warns(Unarmed(), "timers is data")


def test_timeout_without_any_timer_is_reported():
    assert_warns(type("Idle", (Counter,), {"timeout": Counter.bump})(), "no timer is set")


def test_durable_on_the_instance_gets_a_warning_at_a_restart():
    class Late(Counter):
        def receive(self, sender, message):
            self.durable = ("count",)

    assert run(Late(), GO).ok
    assert_warns(Late(), "self.durable has no effect", *REBOOT)


STUBS = {"os.getcwd": close_link}


@pytest.mark.parametrize(("setting", "value"), [("stubs", STUBS), ("ignore", ("count",))])
def test_setting_in_the_wrong_place_is_reported(setting, value):
    class Configured(Counter):
        def __init__(self):
            self.count = 0
            setattr(self, setting, value)

    assert_warns(Configured(), f"self.{setting} has no effect")
    assert_warns(type("Frozen", (FrozenCounter,), {setting: value})(), f"{setting} applies only")


def turning_into(**members):
    new = type("New", (Counter,), members)

    class Old(Counter):
        def receive(self, sender, message):
            self.__class__ = new

    return Old()


def test_class_that_a_node_turns_into_is_validated():
    assert run(turning_into(), *REBOOT).ok
    assert_warns(turning_into(stubs=STUBS), "New.stubs has no effect", GO)
    with pytest.raises(ModelError, match="did you mean link_down"):
        run(turning_into(link_dwn=Counter.bump), GO)
    assert_warns(turning_into(durable=("count",)), "the same `durable`", *REBOOT)


def test_similar_method_that_a_standard_base_class_calls_is_not_refused():
    class Library(FrozenCounter):
        __module__ = "sched"

        def receive(self, sender, message):
            return self.on_start(sender)

        on_start = FrozenCounter.bump

    assert is_violated(run(type("Derived", (Library,), {})(), GO))


def test_class_node_property_that_changes_the_node_through_a_method_is_refused():
    with pytest.raises(ModelError, match="start is a property"):
        run(type("Effect", (Counter,), {"start": property(lambda self: self.bump())})())


def test_declaration_that_node_hides_is_reported():
    class Persistent:
        durable = ("count",)

    assert not run(type("Kept", (Persistent, Counter), {})(), GO).warnings
    assert_warns(type("Lost", (Counter, Persistent), {})(), "list Persistent before Node")
    assert_warns(type("Named", (Counter,), {"name": Counter.bump})(), "hidden by the node's name")


def test_name_may_be_a_slot():
    class Slotted(Counter):
        __slots__ = ("name",)

        def receive(self, sender, message):
            self.count = self.name == "a"

    assert is_violated(run(Slotted(), GO))


def test_timer_table_of_an_instance_that_is_never_used_is_reported():
    class Unarmed(Counter):
        def start(self):
            self.timers = {"election": 0.3}

        def link_down(self, other):
            arm(self)

        def timeout(self, name):
            self.count = 1

    assert_warns(Unarmed(), "timers is data")


@pytest.mark.parametrize(
    ("name", "value", "setting"),
    [
        ("durables", ("count",), "durable"),
        ("DURABLE", ["count"], "durable"),
        ("durable_fields", "count", "durable"),
        ("ignored", {"count"}, "ignore"),
        ("stub", {"os.urandom": untouched}, "stubs"),
    ],
)
def test_misspelled_setting_is_reported(name, value, setting):
    assert_warns(type("Typo", (Counter,), {name: value})(), f"did you mean {setting}?")


def test_data_may_resemble_a_setting():
    class Filter(Counter):
        ignored = ("count",)
        durables = ("fridge",)

        def receive(self, sender, message):
            self.count = message in self.ignored

    assert not run(Filter(), GO).warnings


def test_class_attribute_that_the_name_hides_is_reported():
    class Leader(Counter):
        name = "leader"

        def receive(self, sender, message):
            self.count = self.name == "leader"

    assert_warns(Leader(), "name = 'leader' is hidden", GO)
    for name in ("", "a"):
        assert not run(type("Same", (Leader,), {"name": name})(), GO).warnings
