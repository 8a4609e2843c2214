"""Algorithms that succeed with probability 1 pass, and their buggy twins do not."""

import copy
import random
from functools import partial
from itertools import product

import pytest

from roamcheck import Network, Node, check

RING = 3  # the processes of Itai and Rodeh's election


class Fork(Node):
    def __init__(self):
        self.is_free = True

    def receive(self, sender, request):
        if request == "take":
            self.send(sender, self.is_free)
        self.is_free = request == "drop"


class Philosopher(Node):
    """Waits for a random fork, and puts it back if the other one is taken."""

    def __init__(self, forks, bug):
        self.forks, self.bug = forks, bug
        self.order, self.held = None, 0

    def timers(self):
        return ["step"]

    def timeout(self, name):
        if self.order is None:
            pick = self.choose if self.bug == "no coin" else random.choice
            self.order = pick([self.forks, self.forks[::-1]])
        elif self.held == 2:
            self.put_back()
        else:
            self.send(self.order[self.held], "take")

    def receive(self, sender, is_granted):
        if is_granted:
            self.held += 1
        elif self.held and self.bug != "keeps the fork":
            self.put_back()

    def put_back(self):
        for fork in self.order[: self.held]:
            self.send(fork, "drop")
        self.held = 0
        if self.bug != "tosses once":
            self.order = None


def lehmann_rabin(bug=None):
    def nobody_eats(p, q):
        return p.held < 2 and q.held < 2

    def eats(p, q):
        return p.held == 2 or (q.held == 2 and bug != "promises no starvation")

    seats = {"p": ("f", "g"), "q": ("g", "f")}
    nodes = {name: Philosopher(forks, bug) for name, forks in seats.items()}
    links = list(product(seats, "fg"))
    nodes |= {"f": Fork(), "g": Fork()}
    return Network(nodes, links, synchronous=links, leads_to=[(nobody_eats, eats)])


class TokenRing(Node):
    """All processes step at once. One has a token if its bit equals its left neighbour's."""

    def __init__(self, bits, bug):
        self.bits, self.bug = bits, bug

    def holders(self):
        return [i for i, bit in enumerate(self.bits) if bit == self.bits[i - 1]]

    def timers(self):
        return ["round"]

    def timeout(self, name):
        holders = self.holders()
        if self.bug == "shared coin":
            flips = dict.fromkeys(holders, random.getrandbits(1))
        else:
            flips = {i: random.getrandbits(1) for i in holders}
        self.bits = tuple(self.bits[i - 1] ^ flips.get(i, 0) for i in range(len(self.bits)))


def herman(bug=None):
    def one_token(ring):
        return len(ring.holders()) == 1

    starts = product((0, 1), repeat=4 if bug == "even ring" else 3)
    rings = [{"ring": TokenRing(bits, bug)} for bits in starts]
    return Network(rings, eventually_always=[one_token])


class Voters(Node):
    """Three processes of which each hears only two, whom the scheduler picks after the tosses."""

    def __init__(self, values, bug):
        self.values, self.bug = values, bug
        self.proposals, self.decided = None, set()

    def timers(self):
        return ["phase"]

    def quorums(self, sent):
        """Return the values that each process hears: its own, and another's."""
        return [{sent[i], self.choose(sorted({sent[i - 1], sent[i - 2]}))} for i in range(3)]

    def timeout(self, name):
        if self.proposals is None:
            heard = self.quorums(self.values)
            self.proposals = sorted(min(each) if len(each) == 1 else "?" for each in heard)
        else:
            self.values = sorted(self.adopt(each) for each in self.quorums(self.proposals))
            self.proposals = None

    def adopt(self, proposals):
        if proposals == {"?"}:
            return self.choose("01") if self.bug == "no coin" else random.choice("01")
        if len(proposals) == 1:
            self.decided |= proposals
        elif self.bug == "overrules a proposal":
            return "1" if "0" in proposals else "0"
        return min(proposals - {"?"})


def ben_or(bug=None):
    def agreement(voters):
        return len(voters.decided) == 1

    return Network({"voters": Voters(["0", "0", "1"], bug)}, eventually_always=[agreement])


class Candidate(Node):
    """Draws an identity in each round, and wins if it alone has the greatest."""

    def __init__(self, successor, identities, bug):
        self.successor, self.identities, self.bug = successor, identities, bug
        self.role, self.identity = "candidate", None

    def start(self):
        if self.identity is None or self.bug != "draws once":
            self.identity = random.randrange(self.identities)
        self.send(self.successor, (self.identity, 1, True))

    def receive(self, sender, message):
        identity, hops, is_unique = message
        if self.role != "candidate":
            self.send(self.successor, (identity, hops + 1, is_unique))
        elif hops == RING and is_unique:
            self.role = "leader"
        elif hops == RING:
            self.start()
        elif identity == self.identity and self.bug != "yields in a tie":
            self.send(self.successor, (identity, hops + 1, False))
        elif identity >= self.identity:
            self.role = "passive"
            if identity > self.identity:
                self.send(self.successor, (identity, hops + 1, is_unique))


def itai_rodeh(bug=None):
    """Fokkink and Pang's version for FIFO channels, which needs no round numbers."""

    def one_leader(net):
        return [node.role for node in net.nodes.values()].count("leader") == 1

    identities = 1 if bug == "one identity" else 2
    nodes = {f"n{i}": Candidate(f"n{(i + 1) % RING}", identities, bug) for i in range(RING)}
    return Network(nodes, eventually_always=[one_leader])


BUGS = {
    lehmann_rabin: ("no coin", "tosses once", "keeps the fork", "promises no starvation"),
    herman: ("even ring", "shared coin"),
    ben_or: ("no coin", "overrules a proposal"),
    itai_rodeh: ("one identity", "draws once", "yields in a tie"),
}


@pytest.mark.parametrize("algorithm", BUGS)
def test_algorithm_passes(algorithm):
    check(algorithm).assert_holds()


@pytest.mark.parametrize(("algorithm", "bug"), [(each, b) for each in BUGS for b in BUGS[each]])
def test_buggy_twin_is_violated(algorithm, bug):
    result = check(partial(algorithm, bug))
    assert [result[name].status for name in result if name != "no_exception"] == ["violated"]


class Retrier(Node):
    """Repeats an attempt until it succeeds."""

    def __init__(self, attempt):
        self.attempt, self.is_done = attempt, False
        self.peers = {"p", "q", "r"}
        self.last = 0

    def timers(self):
        return [] if self.is_done else ["retry"]

    def timeout(self, name):
        self.is_done = bool(self.attempt(self))


def succeeds(node):
    return node.is_done


def retrying(attempt):
    return Network({"node": Retrier(attempt)}, eventually_always=[succeeds])


def matches_an_earlier_draw(node):
    is_equal = node.last == node.choose([0, 1])
    node.last = random.randint(0, 1)
    return is_equal


def may_fall_into_a_trap(node):
    node.last = node.last or random.choice([0, 0, 1, 2])
    return node.last == 1


def stops_at_an_early_peer(node):
    for peer in node.peers:
        if peer == "q":
            return False
        if random.randint(0, 1):
            return True
    return False


def picks_after_the_draw(node):
    index = random.randrange(3)
    return list(node.peers)[index] == "p"


HOPELESS = {
    "weight of 0": lambda _: random.choices([0, 1], weights=[1, 0])[0],
    "count of 0": lambda _: random.sample([0, 1], 1, counts=[2, 0])[0],
    "chance of 0": lambda _: random.binomialvariate(3, 0),
    "one real number": lambda _: random.random() == 0.5,
    "end of a range": lambda _: random.uniform(0, 1) >= 1,
    "skipped value": lambda _: random.randrange(0, 100, 2) == 51,
    "same seed again": lambda _: random.Random(1).randint(0, 1),
    "order of a drawn set": lambda node: set(random.sample(sorted(node.peers), 2)).pop() == "p",
    "earlier draw": matches_an_earlier_draw,
    "trap": may_fall_into_a_trap,
    "early peer": stops_at_an_early_peer,
    "late order": picks_after_the_draw,
}


@pytest.mark.parametrize("attempt", HOPELESS)
def test_a_draw_that_cannot_help_excuses_no_cycle(attempt):
    assert check(retrying(HOPELESS[attempt]))["succeeds"].status == "violated"


def restores_the_state(_):
    state = random.getstate()
    result = random.randint(0, 1)
    random.setstate(state)
    return result


def compares_with_a_copy(_):
    generator = random.Random()
    twin = copy.deepcopy(generator)
    return generator.randint(0, 1) != twin.randint(0, 1)


@pytest.mark.parametrize("attempt", [restores_the_state, compares_with_a_copy])
def test_a_pass_that_rests_on_a_repeated_draw_is_in_doubt(attempt):
    assert check(retrying(attempt)).exit_code == 3


class TieBreaker(Retrier):
    def __init__(self, generators):
        super().__init__(None)
        self.generators = generators

    def timeout(self, name):
        self.is_done = len({each.randint(0, 1) for each in self.generators}) == 2


@pytest.mark.parametrize(("seed", "exit_code"), [(None, 0), (0xDEADBEEF, 3)])
def test_only_unseeded_generators_are_sure_to_break_a_tie(seed, exit_code):
    node = TieBreaker([random.Random(seed), random.Random(seed)])
    assert check(Network({"node": node}, eventually_always=[succeeds])).exit_code == exit_code


class Copier(TieBreaker):
    def __init__(self):
        generator = random.Random()
        super().__init__([generator, copy.deepcopy(generator)])


def test_a_generator_that_was_copied_in_an_earlier_step_may_never_break_a_tie():
    result = check(Network({"node": Copier()}, eventually_always=[succeeds]))
    assert [each.code for each in result.doubts] == ["unexplored-random"]
