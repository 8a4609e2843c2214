"""What compiled code draws is blamed on its call, and the stub that is offered works."""

import re
import sys
import textwrap

import pytest

from roamcheck import ModelError
from support.one_program import OneProgram
from support.tables import sample

pytest.importorskip("cryptography")

PRIMITIVES = "cryptography.hazmat.primitives"
IMPORTS = f"""\
from {PRIMITIVES} import hashes
from {PRIMITIVES}.asymmetric import ec, ed448, ed25519, rsa, x448
from {PRIMITIVES}.asymmetric.x25519 import X25519PrivateKey
from {PRIMITIVES}.ciphers import aead
"""
# The runs begin to differ only in the step after the draw.
PUBLISH = "\nawait asyncio.sleep(1)\nself.result = key.public_key().public_bytes_raw()"
X25519 = "key = X25519PrivateKey.generate()" + PUBLISH
DRAWS = {
    "X25519PrivateKey.generate": X25519,
    "Ed25519PrivateKey.generate": "key = ed25519.Ed25519PrivateKey.generate()" + PUBLISH,
    "X448PrivateKey.generate": "key = x448.X448PrivateKey.generate()" + PUBLISH,
    "Ed448PrivateKey.generate": "key = ed448.Ed448PrivateKey.generate()" + PUBLISH,
    "AESGCM.generate_key": "self.result = aead.AESGCM(aead.AESGCM.generate_key(128))"
    ".encrypt(bytes(12), b'', None)",
    "ChaCha20Poly1305.generate_key": "self.result = aead.ChaCha20Poly1305.generate_key()",
    "ec.generate_private_key": "key = ec.generate_private_key(ec.SECP256R1())\n"
    "self.result = key.public_key().public_numbers().x",
    "rsa.generate_private_key": "key = rsa.generate_private_key(65537, key_size=1024)\n"
    "self.result = key.public_key().public_numbers().n",
    "ECPrivateKey.sign": "key = ec.derive_private_key(7, ec.SECP256R1())\n"
    "self.result = key.sign(b'', ec.ECDSA(hashes.SHA256()))",
}


def refusal_that_its_lines_cure(folder, body, module=IMPORTS, members=""):
    """Return the refusal, having pasted its lines into the model and seen that pass."""
    expected = "subject.result is not None"
    with pytest.raises(ModelError) as caught:
        OneProgram(body, expected, module, members).check(folder)
    text = str(caught.value)
    stub, *imports = (line.strip() for line in text.splitlines() if line.startswith("    "))
    cured = OneProgram(body, expected, "\n".join([module, *imports]), f"{members}\n{stub}")
    (folder / "cured").mkdir()
    assert cured.check(folder / "cured").ok
    return text


def blamed(text):
    return re.findall(r"([\w.]+)\(\) at ", text)


@pytest.mark.parametrize("name", sample(DRAWS, rows=2))
def test_a_key_is_blamed_on_the_call_that_drew_it(name, tmp_path):
    text = refusal_that_its_lines_cure(tmp_path, DRAWS[name])
    assert blamed(text) == [name]
    place = OneProgram(DRAWS[name], module=IMPORTS).location(f"{name.partition('.')[2]}(")
    assert f"{name}() at {place}," in text


def test_all_draws_are_named_and_nothing_else(tmp_path):
    body = """\
        digest = hashes.Hash(hashes.SHA256())
        for key in X25519PrivateKey.generate(), ed25519.Ed25519PrivateKey.generate():
            digest.update(key.public_key().public_bytes_raw())
        self.result = digest.finalize()"""
    text = refusal_that_its_lines_cure(tmp_path, body)
    assert blamed(text) == ["X25519PrivateKey.generate", "Ed25519PrivateKey.generate"]


def test_a_key_from_the_constructor_is_found(tmp_path):
    members = "def __init__(self): self.key = X25519PrivateKey.generate()"
    text = refusal_that_its_lines_cure(tmp_path, f"key = self.key{PUBLISH}", members=members)
    assert blamed(text) == ["X25519PrivateKey.generate"]


def test_the_line_keeps_the_stubs_that_the_class_has(tmp_path):
    members = 'stubs = {"os.getlogin": lambda node: "me"}'
    body = f"assert os.getlogin() == 'me'\n{X25519}"
    assert "stubs |= " in refusal_that_its_lines_cure(tmp_path, body, members=members)


def test_a_draw_in_another_file_gets_its_alias_and_imports(tmp_path, monkeypatch):
    (tmp_path / "service").mkdir()
    (tmp_path / "service/key_service.py").write_text(
        f"from {PRIMITIVES}.asymmetric.ec import SECP256R1, generate_private_key\n"
        "def new(): return generate_private_key(SECP256R1()).private_numbers().private_value"
    )
    monkeypatch.syspath_prepend(tmp_path / "service")
    text = refusal_that_its_lines_cure(
        tmp_path, "self.result = key_service.new()", "import key_service"
    )
    assert '"key_service.generate_private_key"' in text
    assert text.endswith(f"from {PRIMITIVES}.asymmetric import ec")


@pytest.fixture
def tokens(tmp_path, monkeypatch):
    """Install a library for which no stub is known. It hides where its randomness comes from."""
    (folder := tmp_path / "site-packages").mkdir()
    source = f"""\
        from {PRIMITIVES}.ciphers.aead import AESGCM
        draws = [AESGCM.generate_key]
        def token(size): return draws[0](256)[:size - 1] + b"\\xff"
        def name(): return token(16).hex()
        def number(): return int(name(), 16)
        def mixed(key): return key.public_key().public_bytes_raw() + token(16)
        """
    (folder / "tokens.py").write_text(textwrap.dedent(source))
    monkeypatch.syspath_prepend(folder)
    yield
    sys.modules.pop("tokens", None)


@pytest.mark.usefixtures("tokens")
@pytest.mark.parametrize(
    ("call", "stub"),
    [("token(16)", "urandom(count)"), ("name()", "urandom(16).hex()"), ("number()", "same value")],
)
def test_an_unknown_draw_gets_a_stub_that_fits_its_result(call, stub, tmp_path):
    text = refusal_that_its_lines_cure(tmp_path, f"self.result = tokens.{call}", "import tokens")
    assert blamed(text) == [f"tokens.{call.partition('(')[0]}"]
    assert stub in text


@pytest.mark.usefixtures("tokens")
def test_no_stub_is_made_up_for_a_result_that_depends_on_an_object(tmp_path):
    body = "self.result = tokens.mixed(X25519PrivateKey.from_private_bytes(bytes(32)))"
    with pytest.raises(ModelError, match=r'add "tokens\.mixed" to Subject\.stubs'):
        OneProgram(body, module=f"{IMPORTS}import tokens").check(tmp_path)


def test_compiled_code_is_not_blamed_for_another_cause(tmp_path):
    body = """\
        key = X25519PrivateKey.from_private_bytes(bytes(32))
        self.result = key.public_key().public_bytes_raw(), next(CALLS)"""
    module = f"{IMPORTS}import itertools\nCALLS = itertools.count()"
    with pytest.raises(ModelError, match="harmless makes all copies"):
        OneProgram(body, module=module, options="harmless=['CALLS'],").check(tmp_path)
