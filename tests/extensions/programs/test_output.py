"""What is printed about programs: folded steps, and their own output only below a trace."""

import asyncio
import logging
import sys
import warnings

from roamcheck import Network, Program, check
from roamcheck.checker.core.audit.rerun import output_of
from roamcheck.checker.engines import reference

LOG = logging.Logger("service")  # outside the registry, so that its handlers get no filter


class Server(Program):
    overlaps = 0
    served = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=7000)

    async def serve(self, reader, writer):
        self.accept()
        await reader.readline()
        self.served += 1
        writer.close()

    def accept(self):
        pass


class Client(Program):
    overlaps = 0

    async def main(self):
        for _ in range(2):
            reader, writer = await asyncio.open_connection("server", 7000)
            writer.write(b"hi\n")
            await reader.read()
            writer.close()


def once(server):
    return server.served < 2


def network(server=Server, invariant=once):
    return Network({"client": Client(), "server": server()}, transport="tcp", always=[invariant])


def trace_of(*arguments):
    (trace,) = check(network(*arguments), first=True, audit=0).traces.values()
    return trace


def test_steps_that_only_open_or_close_connections_share_a_line():
    trace = trace_of()
    text = str(trace)
    assert trace.length == 10
    assert "   1  client dials server:7000\n   2  " in text
    assert "on connection 0\n        client: main waits for a connection" in text  # a close
    assert text.count("client sends b'hi\\n' to server") == 2

    def second_is_silent(server):
        return not server.served

    class Eager(Client):
        async def main(self):
            await asyncio.open_connection("server", 7000)
            await super().main()

    nodes = {"client": Eager(), "server": Server()}
    network = Network(nodes, transport="tcp", always=[second_is_silent])
    (trace,) = check(network, first=True, audit=0).traces.values()
    # asyncio closes the first connection, whose writer has been dropped.
    assert "client and server open and close connections (steps 1–" in str(trace)


def test_an_accept_that_changes_an_attribute_is_not_folded():
    class Counting(Server):
        def accept(self):
            self.is_busy = True

    assert "from client\n        server: + is_busy = True" in str(trace_of(Counting))


def test_the_violating_step_is_not_folded():
    class Secretive(Server):
        _is_busy = False

        def accept(self):
            self._is_busy = True

    def is_idle(server):
        return not server._is_busy

    assert "from client\n        server: serve waits" in str(trace_of(Secretive, is_idle))


def test_output_appears_only_for_the_steps_of_a_trace(capsys, monkeypatch):
    monkeypatch.setattr(LOG, "handlers", [logging.StreamHandler(sys.stderr)])

    class Noisy(Server):
        def accept(self):
            LOG.warning("logged")
            print("printed", file=sys.__stdout__, flush=True)
            sys.stdout.buffer.write(b"bytes\n")
            warnings.warn_explicit("warned", UserWarning, "service.py", 1)

    with warnings.catch_warnings(action="always"):
        trace = check(network(Noisy), audit=10).traces["once"]
        str(trace)
        output = output_of(trace)
    assert capsys.readouterr() == ("", "")
    lines = ["WARNING service: logged", "printed", "bytes", "service.py:1: UserWarning: warned"]
    assert output.splitlines()[1:] == [f"{step:4}  {line}" for step in (3, 9) for line in lines]
    assert "write" not in vars(sys.stderr)


def test_a_logging_handler_of_the_model_still_runs(monkeypatch):
    class Strict(logging.Handler):
        def emit(self, record):
            raise AssertionError(record.msg)

    class Failing(Server):
        def accept(self):
            logging.getLogger("strict").error("bad")

    monkeypatch.setattr(logging.getLogger("strict"), "handlers", [Strict()])
    assert trace_of(Failing).property == "no_exception"


def test_a_memory_limit_keeps_the_search_of_programs_in_python(monkeypatch):
    assert check(network(), max_memory=1 << 40, audit=0).stats.complete
    monkeypatch.setattr(reference, "resident", lambda: 2 << 30)
    stats = check(network(), max_memory=1 << 30, audit=0).stats
    assert "--max-memory 1024M is used up" in stats.stopped
