"""A text protocol, with regular expressions and a bound method as the current state."""

import re
from roamcheck import Network, Node

COMMAND = re.compile(r"(?P<verb>[A-Z]+)(?: (?P<argument>.*))?")


class ProtocolError(Exception):
    pass


class Server(Node):
    def __init__(self):
        self.state = self.greeting
        self.mail = []

    def greeting(self, verb, argument):
        if verb != "HELO":
            raise ProtocolError(verb)
        return self.session

    def session(self, verb, argument):
        if verb == "DATA":
            self.mail.append(argument)
        return self.greeting if verb == "QUIT" else self.session

    def receive(self, sender, line):
        try:
            self.state = self.state(**COMMAND.fullmatch(line).groupdict())
        except ProtocolError as error:
            self.send(sender, "503 %s" % error)
        else:
            self.send(sender, "250 ok")


class Client(Node):
    def __init__(self, *script):
        self.script = list(script)
        self.codes = []

    def start(self):
        if self.script:
            self.send("server", self.script.pop(0))

    def receive(self, sender, line):
        self.codes.append(int(re.match(r"\d+", line)[0]))
        self.start()


def model():
    return Network(
        {"server": Server(), "client": Client("DATA early", "HELO me", "DATA hi", "QUIT")},
        always=[lambda server: "early" not in server.mail],
        when_quiescent=[lambda client: client.codes == [503, 250, 250, 250]],
        terminates=True,
    )
