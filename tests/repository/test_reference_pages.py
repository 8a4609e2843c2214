"""The examples of the reference pages run as quoted.

A page is followed from top to bottom, in one folder. "Save this as `NAME`:" saves the next block,
and a `diff` block edits a saved file. A `text` block that begins with `$ ` has commands, each with
its output, in which `…` stands for a gap. Commands that are too dear to run go in `console` blocks.
"""

import re

import pytest

from support.manual import MANUAL, SHOWN_COMMAND, assert_prints, follow_guide

# The adapters need libraries that are not installed.
TRANSCRIPT = re.compile(
    r"^```text\n(?![^\n]*examples/adapters/)(\$ .*?)^```$", re.DOTALL | re.MULTILINE
)
REFERENCE_PAGE = re.compile(r"docs/(?!tutorial|study)[\w-]+\.md")
WITH_EXAMPLES = [
    name
    for name, text in MANUAL.items()
    if REFERENCE_PAGE.fullmatch(name) and TRANSCRIPT.search(text)
]


@pytest.mark.parametrize("page", WITH_EXAMPLES)
def test_a_reference_page_quotes_the_output_of_its_examples(page, folder):
    parts = TRANSCRIPT.split(MANUAL[page])
    for before, transcript in zip(parts[:-1:2], parts[1::2], strict=True):
        follow_guide(before, folder)
        for command, excerpt in SHOWN_COMMAND.findall(transcript.replace("\\\n", " ")):
            assert_prints(command, excerpt, folder)
