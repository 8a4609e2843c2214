"""A handshake whose handlers are registered by decorators."""

import functools
from typing import NamedTuple
from roamcheck import LATER, Inject, Network, Node


class Hello(NamedTuple):
    version: int


class Data(NamedTuple):
    text: str


def on(kind):
    def mark(method):
        method.kind = kind
        return method

    return mark


def once_ready(method):
    @functools.wraps(method)
    def wrapper(self, *args, **kwargs):
        return method(self, *args, **kwargs) if self.version else LATER

    return wrapper


class Dispatching(Node):
    def __init_subclass__(cls, **kwargs):
        super().__init_subclass__(**kwargs)
        cls.table = {f.kind: f for f in vars(cls).values() if hasattr(f, "kind")}

    def receive(self, sender, message):
        return self.table[type(message)](self, *message)


class Server(Dispatching):
    def __init__(self):
        self.version = 0
        self.lines = []

    @on(Hello)
    def hello(self, version):
        self.version = version

    @on(Data)
    @once_ready
    def data(self, text):
        self.lines += [(self.version, text)]


class Proxy(Node):
    def receive(self, sender, message):
        self.send("server", message)


def model():
    return Network(
        {"proxy": Proxy(), "server": Server()},
        moves=[Inject("proxy", Hello(2)), Inject("proxy", Data("x"))],
        order="any",
        always=[lambda server: all(version for version, _ in server.lines)],
        eventually_always=[lambda server: server.lines == [(2, "x")]],
    )
