"""Broadcast and multicast reach each program by its own message, and each socket as on Linux."""

import asyncio
import json
import socket
import subprocess
import sys
from dataclasses import replace

import pytest

from roamcheck import LinkUp, Network, Partition, Program, check
from roamcheck.programs.runtime.precision import Surroundings
from roamcheck.programs.runtime.sockets import endpoint
from roamcheck.programs.runtime.sockets.kernel import Kernel
from support.commands import roamcheck
from support.tables import sample

from .models import multicast, shared_ports
from .models.multicast import GROUP, PORT, Announcer, Member, announcement, join, udp
from .test_sockets import assert_outcomes, log, result


def counts_at_rest(sender, a, b, **options):
    """Return how many datagrams the two members may have heard in the end."""

    def ends_with(counts):
        def differs(a, b):
            return (a.heard, b.heard) != counts

        differs.__name__ = "differs_{}_{}".format(*counts)
        return differs

    properties = {(m, n): ends_with((m, n)) for m in range(3) for n in range(3)}
    nodes = {"sender": sender, "a": a, "b": b}
    verdicts = check(Network(nodes, when_quiescent=[*properties.values()], **options)).properties
    statuses = {counts: verdicts[each.__name__].status for counts, each in properties.items()}
    assert {*statuses.values()} == {"holds", "violated"}
    return {counts for counts, status in statuses.items() if status == "violated"}


@pytest.mark.parametrize(
    ("options", "expected"),
    sample(
        [
            ({}, {(1, 1)}),
            ({"transport": "tcp"}, {(1, 1)}),
            ({"losses": 1}, {(1, 1), (0, 1), (1, 0)}),
            ({"losses": 2}, {(1, 1), (0, 1), (1, 0), (0, 0)}),
            ({"duplicates": 1}, {(1, 1), (2, 1), (1, 2)}),
            ({"moves": [Partition(["sender", "a"], ["b"])]}, {(1, 1), (1, 0)}),
            ({"moves": [Partition(["sender", "a"], ["b"])], "transport": "tcp"}, {(1, 1), (1, 0)}),
        ],
        rows=4,
    ),
    ids=str,
)
def test_a_fault_strikes_each_receiver_on_its_own(options, expected):
    assert counts_at_rest(Announcer(), Member(), Member(), **options) == expected


@pytest.mark.parametrize(
    ("sender", "a", "b", "expected"),
    sample(
        [
            (Announcer(), Member(host=GROUP), Member(None), {(1, 0)}),
            (Announcer(), Member("239.9.9.9"), Member(host="10.0.0.2"), {(0, 0)}),
            (Announcer(), Member(), Member(delay=1), {(1, 0), (1, 1)}),
            (Announcer(hops=0), Member(), Member(), {(0, 0)}),
            (Announcer("<broadcast>"), Member(None), Member(None, "10.0.0.2"), {(1, 0)}),
            (Announcer("192.168.1.255"), Member(None), Member(host=GROUP), {(1, 0)}),
            (Announcer("ff02::fb%eth0"), Member("ff02::fb", "::"), Member(None, "::"), {(1, 0)}),
            (Announcer("ff02::1"), Member(None, "::"), Member(None), {(1, 0)}),
        ],
        rows=3,
    ),
    ids=["joined", "other address", "late", "ttl", "broadcast", "subnet", "ipv6", "all hosts"],
)
def test_only_those_who_listen_hear(sender, a, b, expected):
    assert counts_at_rest(sender, a, b) == expected


@pytest.mark.parametrize("search", [[], ["--deviations", "1"]], ids=["exhaustive", "deviations"])
def test_a_lost_copy_is_reported_and_replays(search, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    model = f"{multicast.__file__}:announcement"
    run = roamcheck("check", model, "--losses", "1", *search)
    assert run.returncode == 1
    assert f"datagram b'here' for {GROUP} port {PORT} from sender to" in run.stdout
    (trace,) = tmp_path.glob("roamcheck-traces/*.both_hear.jsonl")
    replay = roamcheck("replay", trace, "--model", model)
    assert "both_hear is violated" in replay.stdout


@pytest.mark.parametrize(
    ("moves", "expected"), [([], {(1, 0)}), ([LinkUp("b", "sender")], {(1, 0), (1, 1)})]
)
def test_a_datagram_follows_the_links(moves, expected):
    class LateAnnouncer(Announcer):
        async def main(self):
            await asyncio.sleep(1)
            await super().main()

    line = [("sender", "a"), ("a", "b")]
    assert counts_at_rest(LateAnnouncer(), Member(), Member(), links=line, moves=moves) == expected


@pytest.mark.parametrize("links", [None, [], [("sender", "a")]], ids=str)
def test_links_that_tcp_ignores_are_a_doubt(links):
    network = replace(announcement(), links=links, transport="tcp")
    assert check(network, accept="transport:broadcast").ok
    assert check(network).ok == (not links)


def test_the_natural_run_waits_for_a_late_member():
    assert check(announcement(delay=1), deviations=1).ok
    assert not check(announcement(delay=1), deviations=2).ok


def test_the_verdict_says_that_subnets_are_ignored():
    assert "multicast of sender goes to every program" in str(check(announcement()))


def test_a_group_that_nobody_joins_does_not_hide_the_assumed_start_order():
    class Twice(Announcer):
        async def main(self):
            for group in "239.9.9.9", GROUP:
                udp("", 0).sendto(b"here", (group, PORT))

    class Joined(Program):
        async def main(self):
            self.sock = udp()
            join(self.sock, GROUP)

    verdict = check(Network({"sender": Twice(), "a": Joined()}))
    assert "a has started before the first datagram from sender" in str(verdict)


async def idle(node):
    pass


def test_so_reuseport_gives_all_of_a_senders_datagrams_to_any_one_socket():
    async def send(node):
        sock = udp()
        for data in b"1", b"2":
            sock.sendto(data, ("server", PORT))

    async def share(node):
        async def receive(number, sock):
            while await asyncio.get_running_loop().sock_recv(sock, 9):
                node.log.append(number)

        await asyncio.gather(*(receive(n, udp("", PORT, socket.SO_REUSEPORT)) for n in range(2)))

    assert_outcomes([[0, 0], [1, 1]], log, send, share)


@pytest.mark.parametrize(
    ("host", "expected"), [("<broadcast>", "PermissionError"), ("10.255.255.255", "10.0.0.1")]
)
def test_connecting_needs_so_broadcast_unless_it_only_finds_the_own_address(host, expected):
    async def connect(node):
        sock = udp()
        sock.connect((host, 1))
        return sock.getsockname()[0]

    assert_outcomes([expected], result, connect, idle)


def test_an_address_in_hosts_is_no_broadcast():
    async def send(node):
        udp().sendto(b"x", ("10.1.0.255", PORT))

    async def receive(node):
        node.log.append(await asyncio.get_running_loop().sock_recv(udp(), 9))

    assert_outcomes([[b"x"]], log, send, receive, hosts={"10.1.0.255": "server"})


@pytest.mark.needs("unshare", "ip")
def test_sockets_on_one_port_hear_what_real_ones_do(monkeypatch):
    isolated = ["unshare", "--map-root-user", "--net"]
    probe = [*isolated, "ip", "link", "add", "type", "veth"]
    if subprocess.run(probe, capture_output=True).returncode != 0:
        pytest.skip("real broadcasts need a network namespace")
    command = [*isolated, sys.executable, shared_ports.__file__, "200"]
    real = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)
    assert len(real) == 200
    # One machine needs no search, so its kernel serves the sockets directly.
    kernel = Kernel("only", Surroundings(("only",), is_tcp=False))
    monkeypatch.setattr(endpoint, "running_kernel", lambda: kernel)
    monkeypatch.setattr(socket, "socket", endpoint.Socket)
    for seed, expected in enumerate(real):
        assert shared_ports.outcome(seed) == expected, seed
