"""Which values are secrets, and in which shapes they are found. All of them are made up."""

import base64
import html
import json
import subprocess
from urllib.parse import quote

import pytest

from roamcheck.checker.counterexamples.wording.shortening import cut_middle
from roamcheck.checker.support.text import shell_command, wrap_words
from roamcheck.nodes import masking
from roamcheck.nodes.masking import Verbatim, hide, masked, masked_data

PLAIN = "made-up-4711"
AWKWARD = 'it\'s <ü>\\"4 7&1/1"'


@pytest.fixture(autouse=True)
def own_secrets(monkeypatch):
    monkeypatch.setattr(masking, "SECRETS", masking.Secrets())


@pytest.mark.parametrize(
    "name", ["PAY_TOKEN", "ROAMCHECK_SECRET", "PGPASSWORD", "AWS_ACCESS_KEY_ID", "MY_API_KEY"]
)
@pytest.mark.parametrize("value", [PLAIN, "zebrahorse", "Zq81xKp0"])
def test_a_secret_is_shown_by_its_name(name, value, monkeypatch):
    monkeypatch.setenv(name, value)
    for margin in ("", "a", "ab", "abc"):
        assert masked(f"{margin}{value}, {value}") == f"{margin}${name}, ${name}"


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("TOKEN_COUNT", "3"),
        ("PAY_TOKEN", "seven77"),
        ("TOKEN_LIFETIME", "86400000"),
        ("TOKENIZER_MODEL", "bert-base-2"),
        ("PWD", "/srv/project"),
        ("SSH_AUTH_SOCK", "/run/agent.4711"),
        ("PASSWORD_STORE_DIR", "/srv/project"),
        ("MY_TOKEN", "delivered"),
        ("MY_TOKEN", "violated"),
    ],
)
def test_settings_and_our_own_words_stay(name, value, monkeypatch):
    monkeypatch.setenv(name, value)
    assert masked(f"a {value} b") == f"a {value} b"


def test_words_within_a_secret_stay(monkeypatch):
    monkeypatch.setenv("MY_SECRET", "roamcheck-network-delivered-4711")
    text = "roamcheck-network-trace/3: 'delivered' holds…"
    assert masked(text) == text


@pytest.mark.parametrize(
    "shape",
    [
        *(repr, json.dumps, html.escape, quote),
        lambda text: repr(text.encode()),
        lambda text: repr(json.dumps([text]).encode()),
        lambda text: html.escape(repr(text)),
    ],
)
def test_an_escaped_secret_is_masked(shape, monkeypatch):
    monkeypatch.setenv("MY_SECRET", AWKWARD)
    assert masked(shape(AWKWARD)).strip("b'\"[]&#x27;") == "$MY_SECRET"


@pytest.mark.parametrize("user", ["a", "an", "ann"])
def test_base64_is_masked_at_every_alignment(user, monkeypatch):
    monkeypatch.setenv("MY_SECRET", PLAIN)
    shown = masked(base64.b64encode(f"{user}:{PLAIN}".encode()).decode())
    assert len(shown.replace("$MY_SECRET", "")) <= 9


def test_a_cut_or_wrapped_secret_is_masked(monkeypatch):
    monkeypatch.setenv("MY_SECRET", secret := "correct horse Battery staple 4711")
    assert masked(cut_middle(f"<{secret}>", 13)) == "<$MY_SECRET…$MY_SECRET>"
    assert masked(f"b'{secret[:5]}'…'{secret[-4:]}'") == "b'$MY_SECRET'…'$MY_SECRET'"
    assert masked(f"({secret[5:25]})") == "($MY_SECRET)"
    assert wrap_words(f"it is {secret}", 10) == ["it is", "$MY_SECRET"]


def test_json_keeps_its_numbers_and_stays_valid(monkeypatch):
    monkeypatch.setenv("DB_PASSWORD", "12345678")
    data = {"seed": 12345678, "result": json.dumps({"states": 12345678, "pin": "12345678"})}
    for shown in (json.loads(masked(json.dumps(data))), masked_data(data)):
        assert shown["seed"] == 12345678
        assert json.loads(shown["result"]) == {"states": 12345678, "pin": "$DB_PASSWORD"}


def test_spark_properties_and_urls_are_masked():
    hide({"spark.s3a.secret.key": PLAIN, "spark.remote": "sc://host/;token=made-up-0815;a=b"})
    assert masked(f"{PLAIN} sc://host/;token=made-up-0815;a=b") == (
        "$SPARK_S3A_SECRET_KEY sc://host/;token=$TOKEN;a=b"
    )


def test_a_shell_expands_a_masked_command_to_the_same_words(monkeypatch):
    monkeypatch.setenv("MY_SECRET", AWKWARD)
    words = [AWKWARD, f'$a"={AWKWARD}x;{AWKWARD}', f"{AWKWARD}'", f'"{AWKWARD}']
    command = shell_command("printf", r"%s\n", *words)
    assert "<ü>" not in command
    assert subprocess.check_output(["sh", "-c", command], text=True).splitlines() == words


def test_data_is_masked_except_where_it_must_be_read_back(monkeypatch):
    monkeypatch.setenv("MY_SECRET", PLAIN)
    row = {"error": [PLAIN], "trace": PLAIN, "result": Verbatim(PLAIN)}
    assert masked_data(row, kept=["trace"]) == row | {"error": ["$MY_SECRET"]}


@pytest.mark.parametrize(
    ("name", "value", "hidden"),
    [
        *(("DB_PASSWORD", word, word) for word in ("whatever", "password", "postgres")),
        ("DATABASE_URL", "postgres://app:pw-51c0ffee@db/0", "pw-51c0ffee"),
        ("DATABASE_URL", "postgres://app:p%40ss-w0rd@db/0", "p@ss-w0rd"),
        ("DATABASE_URL", "postgres://app:tiny@db/0", "tiny"),
        ("CACHE", "redis://:pw@with-at@cache", "pw@with-at"),
        ("BROKERS", "amqp://a:first-pw1@x,amqp://a:second-pw2@y", "second-pw2"),
        ("REMOTE", "https://made0up1token2for3tests@host/repo", "made0up1token2for3tests"),
        ("DSN", "host=db password=pw-51c0ffee port=1", "pw-51c0ffee"),
        ("JDBC", "jdbc:mysql://db/x?user=a&password=pw-51c0ffee&ssl=1", "pw-51c0ffee"),
    ],
)
def test_a_password_is_masked_wherever_it_stands(name, value, hidden, monkeypatch):
    monkeypatch.setenv(name, value)
    assert hidden not in masked(value)
    assert (hidden in masked(f"a {hidden} b")) == (hidden == "tiny")
