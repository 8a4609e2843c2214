"""Beyond loopback, a node needs a secret. A mock stands for every socket that would be there."""

import asyncio
import socket
from unittest.mock import Mock

import pytest

from roamcheck.nodes.errors import UsageError
from roamcheck.server import processes
from roamcheck.server.broker.peers import read_peers
from roamcheck.server.broker.service import BrokerService
from roamcheck.server.listener import open_listener
from support.commands import roamcheck

MODEL = "from roamcheck import Network, Node\ndef model(): return Network({'a': Node()})"
SECRET = b"made-up-0123456789"
BEYOND = ["0.0.0.0", "::", "", "192.0.2.1", "node.invalid", "localhost.invalid"]


@pytest.fixture(autouse=True)
def create_server(monkeypatch):
    monkeypatch.delenv("ROAMCHECK_SECRET", raising=False)
    monkeypatch.setattr(socket, "create_server", create := Mock())
    return create


@pytest.mark.parametrize("host", BEYOND)
def test_only_a_node_with_a_secret_listens_beyond_loopback(host, create_server):
    for missing in (None, b""):
        with pytest.raises(UsageError, match="a secret is required"):
            open_listener((host, 7001), missing)
    create_server.assert_not_called()
    assert open_listener((host, 7001), SECRET) is create_server.return_value


@pytest.mark.parametrize("host", ["127.0.0.1", "127.8.9.1", "::1", "localhost"])
def test_loopback_needs_no_secret(host, create_server):
    assert open_listener((host, 7001), None) is create_server.return_value


@pytest.mark.parametrize("model", ["one.py", "mft-pubsub-r"])
def test_serve_refuses_before_it_listens(model, create_server, tmp_path):
    (tmp_path / "one.py").write_text(MODEL)
    (tmp_path / "peers.toml").write_text('a = "0.0.0.0:7001"')
    create_server.side_effect = AssertionError("must not listen")
    done = roamcheck("serve", model, "a", "--peers", "peers.toml", cwd=tmp_path)
    assert done.returncode == 2
    assert "0.0.0.0:7001 is not on loopback, so a secret is required" in done.stderr


def test_a_socket_that_the_caller_has_opened_is_refused_too(tmp_path):
    (tmp_path / "peers.toml").write_text('a = "127.0.0.1:7001"')
    broker = BrokerService("a", read_peers(tmp_path / "peers.toml"), None, print)
    listener = Mock(family=socket.AF_INET, getsockname=lambda: ("0.0.0.0", 7001))
    for serving in (broker.serve(listener), processes.serve(Mock(secret=None), listener)):
        with pytest.raises(UsageError, match="a secret is required"):
            asyncio.run(serving)
