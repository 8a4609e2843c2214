"""A phone that walks between stations, with Fraction, operator and a table of lambdas."""

import operator
from fractions import Fraction
from roamcheck import Network, Node, Walk


class Register(Node):
    def __init__(self):
        self.sightings = [(0, "east")]

    @property
    def location(self):
        return max(self.sightings, key=operator.itemgetter(0))[1]

    def receive(self, sender, epoch):
        self.sightings = sorted([*self.sightings, (epoch, sender)])


class Station(Node):
    REACTIONS = {"attach": lambda self, epoch: self.send("register", epoch)}

    def receive(self, sender, message):
        kind, *arguments = message
        self.REACTIONS[kind](self, *arguments)


class Phone(Node):
    def __init__(self):
        self.__epoch = 0
        self.battery = Fraction(1)
        self.station = "east"

    def opened(self, other, instead_of):
        self.__epoch += 1
        self.battery *= Fraction(2, 3)
        self.station = other
        self.send(other, ["attach", self.__epoch])


def found(register, phone):
    return register.location == phone.station


def charged(phone):
    return phone.battery > 0.4


def model():
    stations = ("east", "west", "north")
    nodes = {"phone": Phone(), "register": Register(), **{s: Station() for s in stations}}
    links = [("phone", "east"), *((s, "register") for s in stations)]
    walks = [Walk("phone", "east", "west"), Walk("phone", "west", "north")]
    return Network(nodes, links, [walks], always=[charged], eventually_always=[found])
