"""The compiled model is the network that the user wrote."""

from dataclasses import dataclass
from functools import partial
from itertools import repeat

import pytest

from roamcheck import (
    LATER,
    Change,
    Crash,
    Inject,
    ModelError,
    Network,
    Note,
    Restart,
    check,
    simulate,
)


@dataclass(frozen=True)
class Recorder:
    got: tuple = ()

    def receive(self, sender, message):
        return type(self)((*self.got, message))


class Leader(Recorder):
    pass


@dataclass(frozen=True)
class Starter:
    sends: tuple = ()
    started: bool = False

    def start(self):
        return Starter(self.sends, True), self.sends

    def receive(self, sender, message):
        assert self.started
        return LATER if message == "later" else None


def untouched(a):
    return not a.got


def told_twice(a):
    return len(a.got) == 2


def poke(a):
    return Change(tells=[("a", "x")])


def forget(a):
    return Change(forgets=["a"])


def statuses(network):
    """Return the verdicts, on which the default and the reference engine must agree."""
    results = [
        check(network, engine=name, max_states=500).lenient for name in ("tabled", "reference")
    ]
    default, reference = ([result[name].status for name in result] for result in results)
    assert default == reference
    assert results[0].stats.states == results[1].stats.states
    return default


def test_network_collection_arguments_accept_iterators():
    def build(wrap):
        return Network(
            wrap([{"a": Recorder(), "b": Starter((("a", "x"),))}]),
            wrap([wrap("ab")]),
            wrap([wrap([Inject("a", 1), Inject("a", 2)])]),
            synchronous=wrap([wrap("ab")]),
            leads_to=wrap([wrap([told_twice, untouched])]),
            may=wrap([poke]),
            at_most=1,
            settles=wrap([]),
            **{
                kind: wrap([untouched])
                for kind in ("always", "when_quiescent", "eventually_always", "sometimes")
            },
        )

    assert build(iter) == build(list)
    assert statuses(build(iter)) == ["violated", "violated", "violated", "never", "violated"]


def test_iterator_argument_can_be_reused_by_several_networks():
    pairs = zip([untouched], [told_twice], strict=True)
    for _ in range(2):
        assert statuses(Network({"a": Recorder()}, leads_to=pairs)) == ["violated"]


def test_infinite_iterator_as_a_network_argument_raises_model_error():
    with pytest.raises(ModelError, match="moves yields more than"):
        Network({"a": Recorder()}, moves=repeat(poke))


def test_environment_actions_given_as_a_set_get_a_deterministic_order():
    moves = [Inject("a", letter) for letter in "uvwxyz"]
    assert Network({"a": Recorder()}, moves=set(moves)).moves == moves


@pytest.mark.parametrize("keyword", ["moves", "may", "settles"])
def test_custom_environment_actions_with_the_same_name_stay_distinct(keyword):
    def advance(environment, phase):
        return (
            Change(tells=iter([("a", "x")]), environment=phase + 1)
            if environment == phase
            else "not now"
        )

    moves = {keyword: [partial(advance, phase=0), partial(advance, phase=1)]}
    network = Network({"a": Recorder()}, environment=0, sometimes=[told_twice], **moves)
    assert statuses(network) == ["comes-about"]


@pytest.mark.parametrize("name", ["deliver", "deliver_mail", "lose", "timeout", "relink", "crash"])
def test_custom_environment_action_may_be_named_like_a_built_in_step(name):
    move = partial(poke)
    move.__name__ = name
    network = Network({"a": Recorder()}, moves=[move], always=[untouched])
    assert name.replace("_", " ") in str(check(network)["untouched"].trace)
    assert simulate(network, runs=2)["untouched"].runs == 2


@pytest.mark.parametrize("optional", [1, "1"])
def test_optional_action_does_not_satisfy_fairness_for_an_equal_scripted_one(optional):
    @dataclass(frozen=True)
    class Lamp:
        on: bool = False
        done: bool = False

        def receive(self, sender, message):
            return Lamp(not self.on, self.done or message == "end")

    moves, may = [[Inject("a", 1), Inject("a", "end")]], [Inject("a", optional)]
    network = Network({"a": Lamp()}, moves=moves, may=may, eventually_always=[lambda a: a.done])
    assert statuses(network) == ["holds"]


@pytest.mark.parametrize("moves", [{"moves": [poke]}, {"may": [poke], "at_most": 1}])
def test_custom_environment_action_fires_no_more_often_than_its_budget(moves):
    assert statuses(Network({"a": Recorder()}, sometimes=[told_twice], **moves)) == ["never"]


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (Change(environment=1), "sets `environment`, but there is none"),
        (Change(tells=[("nobody", 1)]), "there is no node 'nobody'"),
        (Change(falls=("a", "a")), "expected tuples of 2 items"),
        (Change(forgets="a"), "expected a list"),
    ],
)
def test_environment_action_returning_an_invalid_change_raises_model_error(change, message):
    with pytest.raises(ModelError, match=message):
        check(Network({"a": Recorder()}, moves=[lambda a: change]))


@pytest.mark.parametrize("reset", [[Crash("a"), Restart("a")], forget])
def test_node_restarts_in_the_initial_state_of_its_execution(reset):
    initial = [{"a": Recorder((n,)), "b": Recorder((n,))} for n in (0, 1)]
    assert statuses(Network(initial, moves=[reset], always=[lambda a, b: a == b])) == ["holds"]


def test_start_handler_runs_again_after_the_environment_resets_a_node():
    network = Network({"a": Starter()}, moves=[forget], always=[lambda a: a.started])
    assert statuses(network) == ["holds"]


def is_idle(p: Leader):
    return not p.got


def is_busy(p: Leader):
    return bool(p.got)


def swapped_roles(follower, **options):
    return Network([{"a": Leader(), "b": follower}, {"a": follower, "b": Leader()}], **options)


def test_property_over_a_node_class_covers_its_nodes_in_every_initial_state():
    network = swapped_roles(Recorder(), moves=[Inject("b", "x")], always=[is_idle])
    assert statuses(network) == ["violated"]


def test_property_over_a_node_class_skips_a_node_while_it_has_another_class():
    network = swapped_roles(
        Recorder(("x",)),
        constraint=is_idle,
        always=[is_idle],
        sometimes=[is_busy],
        leads_to=[(is_busy, lambda: False), (lambda: True, is_idle)],
    )
    assert statuses(network) == ["holds", "never", "holds", "holds"]


def test_property_over_a_node_class_also_checks_a_node_named_net():
    assert statuses(Network({"net": Leader()}, always=[is_busy])) == ["violated"]


@pytest.mark.parametrize("keyword", ["always", "when_quiescent", "eventually_always", "leads_to"])
def test_property_that_matches_no_nodes_is_marked_vacuous(keyword):
    def exclusive(p: Leader, q: Leader):
        return False

    prop = (exclusive, exclusive) if keyword == "leads_to" else exclusive
    result = check(swapped_roles(Recorder(), **{keyword: [prop]}))
    (name,) = result
    assert "matches no nodes" in result[name].reason
    assert any("matches no nodes" in warning for warning in result.warnings)


def test_environment_action_that_messages_a_crashed_node_waits_for_its_restart():
    def build(*moves):
        return Network(
            {"a": Recorder()}, moves=[[Crash("a"), poke], *moves], eventually_always=[untouched]
        )

    assert statuses(build()) == ["holds"]
    assert statuses(build(Restart("a"))) == ["violated"]


def test_crashed_node_opens_no_link():
    moves = [[Crash("a"), lambda a: Change(opens=[("a", "b")])]]
    network = Network(
        dict.fromkeys("ab", Recorder()), [], moves, always=[lambda net: not net.links]
    )
    assert statuses(network) == ["holds"]


def test_synchronous_message_to_a_crashed_node_does_not_arrive():
    @dataclass(frozen=True)
    class Monitor:
        arrivals: int = 0

        def arrived(self, sender, to, message):
            return Monitor(self.arrivals + 1)

    network = Network(
        {"a": Starter((("b", "x"),)), "b": Recorder(), "monitor": Monitor()},
        moves=[[Crash("b"), forget]],
        synchronous=[("a", "b")],
        always=[lambda monitor: monitor.arrivals == 1],
    )
    assert statuses(network) == ["holds"]


def test_timer_whose_only_effect_is_a_synchronous_message_fires():
    @dataclass(frozen=True)
    class Beacon:
        def timers(self):
            return {"beat": 1}

        def timeout(self, name):
            return self, [("b", "alive")]

    @dataclass(frozen=True)
    class Listener:
        heard: bool = False

        def receive(self, sender, message):
            return Listener(True)

    nodes = {"a": Beacon(), "b": Listener()}
    assert statuses(
        Network(nodes, synchronous=[("a", "b")], eventually_always=[lambda b: b.heard])
    ) == ["holds"]


def test_node_starts_before_it_receives_a_synchronous_message():
    nodes = {"a": Starter((("b", "x"),)), "b": Starter((("a", "x"),))}
    assert statuses(Network(nodes, synchronous=[("a", "b")], terminates=True)) == ["holds"]


@pytest.mark.parametrize(
    ("send", "message"), [(("b", "later"), "cannot start"), (Note("b", 1), "no method `noted`")]
)
def test_send_that_the_recipient_cannot_handle_raises_model_error(send, message):
    with pytest.raises(ModelError, match=message):
        check(Network({"a": Starter((send,)), "b": Starter()}, synchronous=[("a", "b")]))
