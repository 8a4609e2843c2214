"""Only `checker/stored/` knows what earlier releases did."""

import re

import pytest

from support.sources import FOLDERS, source_files

RELEASE = re.compile(
    r"(?<![\d.])0\.\d{1,2}\.\d(?![\d.]*\d)"  # 0.15.0, but no IP address
    r"|\b(releases?|versions?|roamcheck)( (up to|before|since|from|until))? 0\.\d"
    r"|\b(up to|before|since|until) 0\.1[0-9]\b(?! ?(s|ms)\b)"
    r"|(release|version)\S* *[<>=]=? *\(0, \d"
    r"|\b(e5db5db|c5a61bd)\b",  # two releases are known by their commits
    re.IGNORECASE,
)


def mentions(text):
    """Return the release numbers in a source, even if a comment wraps before the number."""
    text = re.sub(r"(?m)^__version__ = .*", "", text)
    return [found[0] for found in RELEASE.finditer(re.sub(r"\s*\n\s*(# )?", " ", text))]


def test_no_release_is_named_outside_the_package_of_stored_formats():
    found = {
        name: numbers
        for name, path in source_files(*FOLDERS.keys() - {"examples"})
        if not name.startswith("checker/stored/")
        and (numbers := mentions(path.read_text(encoding="utf-8")))
    }
    assert found == {}


@pytest.mark.parametrize(
    "text",
    [
        "as in 0.15.0.",
        "# Releases up to\n    # 0.4 hashed it",
        "a name from before 0.15",
        'if parse_release(header["version"]) <= (0, 4):',
        "a trace of e5db5db",
    ],
)
def test_each_way_to_name_a_release_is_found(text):
    assert mentions(text)


@pytest.mark.parametrize(
    "text", ['"10.0.0.1"', '"0.0.0.0"', "up to 0.15 s", "loss = 0.15", "(0, 4)"]
)
def test_other_numbers_are_no_releases(text):
    assert not mentions(text)
