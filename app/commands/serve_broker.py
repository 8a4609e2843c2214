"""`roamcheck serve mft-pubsub-r`: a broker for applications, configured by a peers file alone."""

from __future__ import annotations

import asyncio
import signal
import socket
import sys
from collections.abc import Callable
from contextlib import suppress

from roamcheck.app import report
from roamcheck.app.options import refuse, reject_options
from roamcheck.server.broker.peers import is_loopback, read_peers
from roamcheck.server.broker.service import BrokerService
from roamcheck.server.control import Address
from roamcheck.server.secret import VARIABLE, read_secret
from roamcheck.spec.errors import RoamcheckError, UsageError
from roamcheck.spec.readings import REPAIRED

MODEL_OPTIONS = ("protocol", "readings", "reading", "mutant", "given", "stubs", "log")


def serve_broker(
    name: str,
    peers_file: str,
    secret_file: str | None,
    lines: report.JsonLines,
    listen: Callable[[Address], socket.socket],
) -> None:
    """Run the broker `name` until it is interrupted. Exits with code 2 on bad input."""
    try:
        reject_options(MODEL_OPTIONS, f"applies to a model, not to an {REPAIRED} broker")
        peers, secret = read_peers(peers_file), read_secret(secret_file)
        host, port = peers.address(name)
        for broker, (other_host, _) in peers.addresses.items():
            if secret is None and not is_loopback(other_host):
                raise UsageError(
                    f"{broker} is not on loopback, so a secret is required;"
                    f" use --secret-file or {VARIABLE}"
                )
        listener = listen((host, port))
        lines.add({"node": name, "at": [host, port]})
        lines.close()
    except RoamcheckError as error:
        lines.add({"name": REPAIRED, "error": str(error)})
        sys.exit(refuse(error))
    service = BrokerService(name, peers, secret, lambda text: report.warn(f"{name}: {text}"))
    with listener, suppress(KeyboardInterrupt, asyncio.CancelledError):
        if not lines.quiet:
            report.say(f"{name} listens at {host}:{port}; Ctrl-C stops it", flush=True)
        asyncio.run(serve_until_signal(service, listener))


async def serve_until_signal(service: BrokerService, listener: socket.socket) -> None:
    """Stop between two steps, where KeyboardInterrupt could stop in the middle of one."""
    task = asyncio.create_task(service.serve(listener))
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, task.cancel)
    await task
