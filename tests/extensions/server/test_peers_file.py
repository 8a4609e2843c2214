"""Both modes of `serve` read the same addresses from a peers file."""

import pytest

from roamcheck.nodes.errors import UsageError
from roamcheck.server.broker.peers import read_peers
from roamcheck.server.peers_file import read_addresses

pytestmark = pytest.mark.parametrize(
    "read",
    [lambda path: read_addresses(path, ["b1"]), lambda path: read_peers(path).addresses],
    ids=["model", "broker"],
)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize(
    ("text", "host"), [(" LocalHost:7 ", "localhost"), ("[0::1]:7", "::1"), ("::1:7", "::1")]
)
def test_spellings_and_encodings_give_one_address(read, text, host, encoding, tmp_path):
    (tmp_path / "peers").write_text(f'# café\r\nb1 = "{text}"\r', encoding)
    assert read(tmp_path / "peers") == {"b1": (host, 7)}


@pytest.mark.parametrize("encoding", ["utf-16", "cp1252"])
def test_another_encoding_is_refused(read, encoding, tmp_path):
    (tmp_path / "peers").write_text('# café\nb1 = "a:7"', encoding)
    with pytest.raises(UsageError, match=r"peers: .*save it as UTF-8"):
        read(tmp_path / "peers")


@pytest.mark.parametrize("text", ["a", ":7", "a:65536", "a..b:7", "tcp://a:7", "[:]:7", "::1"])
def test_invalid_address_is_rejected_with_its_file_and_node(read, text, tmp_path):
    (tmp_path / "peers").write_text(f'b1 = "{text}"')
    with pytest.raises(UsageError, match='peers: b1: expected "HOST:PORT"'):
        read(tmp_path / "peers")
