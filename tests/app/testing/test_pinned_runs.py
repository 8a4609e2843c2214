"""`.runs(steps, holds=...)`: one run that must stay safe."""

import pytest

from roamcheck import Network, Node

DELIVER = "deliver(client, server)"


class Client(Node):
    def start(self):
        self.send("server", 1)
        self.send("server", 2)


class Server(Node):
    def __init__(self):
        self.last = 0

    def receive(self, sender, message):
        self.last = message


def even(server):
    return server.last % 2 == 0


def odd(server):
    return not even(server)


def network(**properties):
    return Network({"client": Client(), "server": Server()}, [("client", "server")], **properties)


def test_only_named_properties_are_judged_and_only_along_the_run(roamcheck):
    roamcheck(network(always=[even])).runs([DELIVER]).runs([], holds=even)
    roamcheck(network(when_quiescent=[even, odd])).runs(
        [DELIVER] * 2, holds=["even", "no_exception"]
    )


@pytest.mark.parametrize(
    ("properties", "length", "name", "message"),
    [
        ({"always": [even]}, 2, "even", "even is violated after step 1"),
        ({"always": [odd]}, 1, "odd", "odd is violated after step 0"),
        ({"when_quiescent": [odd]}, 2, "odd", "odd is violated after step 2"),
        ({"when_quiescent": [odd]}, 1, "odd", "make the run quiescent"),
        ({"eventually_always": [even]}, 2, "even", "one run cannot decide even"),
        ({"always": [even]}, 0, "evn", "unknown property"),
        ({"always": [even]}, 3, "even", "step 3: .* is not enabled"),
    ],
)
def test_violated_or_unjudged_property_fails(roamcheck, properties, length, name, message):
    with pytest.raises(pytest.fail.Exception, match=message):
        roamcheck(network(**properties)).runs([DELIVER] * length, holds=name)
