"""Files in formats that are not read get a warning, or a refusal that names the cause."""

import pytest

from roamcheck.checker.graphs.readers.reading import FORMATS, read_topology
from roamcheck.nodes.errors import UsageError

ODD = ["delay=5ms", "bw=10", "5ms", "0.5s", "10Mbps", "1Gbit/s", "2%", "-70dBm", "delay:5ms", "30m"]
ORDINARY = ["fe80::1", "2001:db8::5", "02:00:5e:10:00:db", "host:80", "10.0.0.1:80", "7", "1.5"]
ORDINARY += ["n1", "5G-mast", "5G", "12db", "1b", "dms", "c2VjcmV0MQ==", "fe80::1%eth0", "b-5m"]


def read(text, folder):
    (folder / "site").write_text(text)
    return read_topology(folder / "site")


@pytest.mark.parametrize("name", ODD + ORDINARY)
def test_only_attributes_and_quantities_are_doubted(name, tmp_path):
    guess = read(f"a:x {name}\nb:y {name}\nc:z {name}\n", tmp_path).guess
    if name in ODD:
        assert guess.code == "ambiguous-graph"
        assert name in guess
    else:
        assert guess is None


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("[nodes]\na: _\n[links]\na:b delay=5ms", "line 1 begins a section"),
        ("# site\r\n[[link]]\r\nsource = 'a'\r\n", "line 2 begins a section"),
        ("# Site\n\n```\na b\nb c\n```", "line 3 is a Markdown fence"),
        ('~~~json\n{"links": [{"source": "a", "target": "b"}]}\n~~~', "line 1 is a Markdown fence"),
    ],
)
def test_a_refusal_names_the_cause_and_the_formats(text, cause, tmp_path):
    with pytest.raises(UsageError, match=f"{cause}.*{FORMATS}"):
        read(text, tmp_path)


def test_damaged_json_is_not_taken_for_sections(tmp_path):
    with pytest.raises(UsageError, match="not valid JSON"):
        read('{"links":\n[null]\n', tmp_path)
