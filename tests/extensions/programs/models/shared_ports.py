"""Random uses of one UDP port on one machine, which run on virtual and on real sockets alike.

As a script, this prints what real sockets do. It must then have a network namespace of its own.
"""

import errno
import json
import random
import socket
import subprocess
import sys
from contextlib import ExitStack, suppress

PORT = 5000
OWN = "10.0.0.1"
GROUPS = ("239.1.2.3", "239.1.2.4")
BROADCASTS = ("255.255.255.255", "10.0.0.255")
IP_MULTICAST_ALL = 49
INTERFACES = f"""
link set lo up
link add near type veth peer name far
link set far up
link set near up
address add {OWN}/24 broadcast + dev near
route add default dev near
"""


def act(rng, sender, sock):
    """Make one call, mostly one that sends."""
    request = socket.inet_aton(rng.choice([*GROUPS, *GROUPS, OWN])) + bytes(4)
    flag = rng.randrange(2)
    match rng.choice(["join", "join", "leave", "loop", "all", "broadcast", *["send"] * 6]):
        case "join":
            sock.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, request)
        case "leave":
            sock.setsockopt(socket.IPPROTO_IP, socket.IP_DROP_MEMBERSHIP, request)
        case "loop":
            sender.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_LOOP, bytes([flag]))
        case "all":
            sock.setsockopt(socket.IPPROTO_IP, IP_MULTICAST_ALL, flag)
        case "broadcast":
            sender.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, flag)
        case "send":
            sender.sendto(b"x", (rng.choice([*GROUPS, *BROADCASTS, OWN, "224.0.0.1"]), PORT))


def outcome(seed):
    """Return the errors of the calls, and after each call the sockets that have got a datagram."""
    rng = random.Random(seed)
    log = []
    with ExitStack() as stack:
        sender, *sockets = (
            stack.enter_context(socket.socket(type=socket.SOCK_DGRAM)) for _ in range(4)
        )
        for sock in rng.sample(sockets, len(sockets)):
            sock.setblocking(False)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, rng.random() < 0.9)
            try:
                sock.bind((rng.choice(["", "", "", OWN, GROUPS[0], *BROADCASTS]), PORT))
            except OSError as error:
                log.append(errno.errorcode[error.errno])
        for turn in range(30):
            try:
                act(rng, sender, rng.choice(sockets))
            except OSError as error:
                log.append(f"{turn}: {errno.errorcode[error.errno]}")
            for number, sock in enumerate(sockets):
                with suppress(BlockingIOError):
                    log.append(f"{turn}: {number} hears {sock.recvfrom(9)[1][0]}")
    return log


if __name__ == "__main__":
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "run this under `unshare -rn`"
    subprocess.run(["ip", "-batch", "-"], input=INTERFACES, text=True, check=True)
    print(json.dumps([outcome(seed) for seed in range(int(sys.argv[1]))]))
