"""Split what is printed about a trace into sentences, and judge each by its rule."""

import os
import re
from collections import Counter
from dataclasses import replace
from math import inf
from unittest.mock import patch

from roamcheck.checker.counterexamples.traces.spaces import ReferenceGraph
from roamcheck.checker.papers.presenter.labels import assumed

from .blame import wrong_blame
from .facts import Facts, Undecided
from .rules import RULES, Place

LOOKAHEAD = 200  # states that the search for the marked step may visit
# Set to 0, so that short traces are summed up too.
STORY_THRESHOLD = "roamcheck.checker.papers.presenter.trace.MAX_STEPS_WITHOUT_STORY"
CITATION = re.compile(r"(^|  +)(\S+\.py:[\d–, ]+;? ?)*((\w+ )?Alg\. \d+)?$")
STEP = re.compile(r"([◆ ]) *(\d+)  (\S.*)")
FULL_STOP = re.compile(r"(?<=\.) (?=[A-Za-z])")


class Audit:
    """Counts the claims about some traces, and collects the sentences that are not true."""

    def __init__(self):
        self.traces = 0
        self.claims = Counter()  # by the name of the rule
        self.false, self.unknown, self.undecided = [], [], []

    def read(self, trace, label=""):
        """Judge the text with and without `-v`, the clues, and the closing block's cause."""
        if trace.error is not None:  # its text is mostly a traceback
            return
        self.traces += 1
        with patch.dict(os.environ, COLUMNS="2000"), patch(STORY_THRESHOLD, 0):
            claims = dict.fromkeys(printed_claims(trace))
        with trace.system.imports():
            facts = Facts(trace)
            for part, number, sentence in claims:
                self.judge(facts, part, number, sentence, label)
            self.false += (f"{label}: {text}" for text in wrong_blame(facts, self.claims))
        self.false += (f"{label}: misleading clue: {text}" for text in misleading_clues(trace))

    def read_page(self, trace, view):
        """Judge the headline, the explanation and the rows of the trace's page."""
        with trace.system.imports():
            facts = Facts(trace)
            for part, number, sentence in page_claims(trace, view):
                self.judge(facts, part, number, sentence, "page")

    def judge(self, facts, part, number, sentence, label=""):
        report = f"{label}: {part} at step {number}: {sentence}"
        for pattern, rule in RULES[part]:
            if match := pattern.fullmatch(sentence):
                self.claims[rule.__name__] += 1
                try:
                    if not rule(Place(facts, number), *match.groups()):
                        self.false.append(report)
                except Undecided:
                    self.undecided.append(report)
                return
        self.unknown.append(report)


def misleading_clues(trace):
    """Yield the clues that may be true, but blame a change that has no part in the violation."""
    values = dict(trace.violation.values) if trace.violation else {}
    has_wrong_filter = "wanted" in values or trace.property == "no-phantom"
    for clue in trace.clues:
        named = {*re.findall(r"\bs\d+\b", clue.text)}
        is_table = re.search("route|timestamp|hop count|its queue", clue.text)
        if is_table and named and "subscriber" in values and values["subscriber"] not in named:
            yield clue.text
        if has_wrong_filter and re.search(r"'s route (to|for) ", clue.text):
            yield clue.text


def printed_claims(trace):
    """Yield (part of the output, step number, sentence) for all that is printed about a trace."""
    presenter = trace.system.presenter
    marked = replace(trace.marked(ReferenceGraph, LOOKAHEAD, inf), shows_every_step=True)
    yield from text_claims(presenter.summary(marked), trace)
    yield from text_claims(presenter.explain(marked), trace)
    yield from text_claims(presenter.explain(replace(marked, shows_code=True)), trace)
    yield from (("clue", clue.step, clue.text) for clue in trace.clues)
    if cause := presenter.violation_sentence(trace):
        yield "ending", trace.length, cause
    phrases = assumed(trace.system.config, actions={step.action for step in trace.steps})
    yield from (("radio", trace.length, each) for each in phrases if each.startswith("the radio"))


def page_claims(trace, view):
    explanation = f"{view.sentence} {view.detail.partition('Unavoidable after')[0]}".strip()
    yield from (("ending", trace.length, each) for each in FULL_STOP.split(explanation))
    for number, row in enumerate(view.rows[1:], 1):
        yield "headline", number, row.headline
        yield from (("change", number, each) for each in row.changes)
        yield from (("clue", number, each) for each in row.remarks)


def text_claims(text, trace):
    number, has_ended = 0, False
    for line in unwrapped(text):
        sentence = line.strip()
        if match := STEP.fullmatch(line):
            number = int(match[2])
            yield "headline", number, match[3]
        elif sentence.startswith("---- "):
            yield "ending", number, sentence
        elif sentence.startswith("in short: "):
            for each in FULL_STOP.split(sentence.removeprefix("in short: ")):
                yield "story", trace.length, each
        elif sentence.startswith(f"{trace.property} is violated"):
            has_ended = True
            explanation = sentence.partition(": ")[2]
            if explanation.endswith("."):
                yield from (("ending", trace.length, each) for each in FULL_STOP.split(explanation))
            else:
                yield "values", trace.length, explanation
        elif has_ended:
            yield "values", trace.length, sentence
        elif sentence.startswith("clue: "):
            yield "clue", number, sentence.removeprefix("clue: ")
        elif not sentence.startswith("runs "):  # test_line_tags.py checks the citations
            yield "change", number, sentence


def unwrapped(text):
    """Return the lines without their citations, and with each wrapped line in one piece."""
    lines = []
    for line in (CITATION.sub("", line) for line in text.split("\n")):
        if lines and re.match(r" {10,}\S| {5,7}[a-zA-Z(]", line) and not STEP.fullmatch(line):
            lines[-1] += " " + line.strip()
        elif line.strip():
            lines.append(line)
    return lines
