"""`roamcheck serve mft-pubsub-r`: a broker for applications, configured by a peers file alone."""

from __future__ import annotations

import sys

from roamcheck.app import report
from roamcheck.app.commands.listening import open_listener, serve_until_signal
from roamcheck.app.options import refuse, reject_options
from roamcheck.nodes.errors import RoamcheckError, UsageError
from roamcheck.server.broker.peers import is_loopback, read_peers
from roamcheck.server.broker.service import BrokerService
from roamcheck.server.secret import VARIABLE, read_secret
from roamcheck.spec.readings import REPAIRED

MODEL_OPTIONS = ("protocol", "readings", "reading", "mutant", "given", "stubs", "log")


def serve_broker(
    name: str, peers_file: str, secret_file: str | None, lines: report.JsonLines
) -> None:
    """Run the broker `name` until it is interrupted. Exits with code 2 on bad input."""
    try:
        reject_options(MODEL_OPTIONS, f"applies to a model, not to an {REPAIRED} broker")
        peers = read_peers(peers_file)
        secret = read_secret(secret_file)
        host, port = peers.address(name)
        for broker, (other_host, _) in peers.addresses.items():
            if secret is None and not is_loopback(other_host):
                raise UsageError(
                    f"{broker} is not on loopback, so a secret is required;"
                    f" use --secret-file or {VARIABLE}"
                )
        listener = open_listener((host, port))
        lines.add({"node": name, "at": [host, port]})
        lines.close()
    except RoamcheckError as error:
        lines.add({"name": REPAIRED, "error": str(error)})
        sys.exit(refuse(error))
    service = BrokerService(name, peers, secret, lambda text: report.warn(f"{name}: {text}"))
    with listener:
        serve_until_signal(service.serve(listener), name, (host, port), lines.quiet)
