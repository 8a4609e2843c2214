"""The layout of tables, traces, progress lines and help, on a terminal and in a pipe."""

import logging
import re
from contextlib import nullcontext
from dataclasses import replace
from itertools import count

import click
import pytest
from phone import Phone

from roamcheck import Inject, Network, check
from roamcheck.app.cli.commands import check as check_command
from roamcheck.app.cli.commands.papers import lists
from roamcheck.app.cli.terminal import report
from roamcheck.app.cli.terminal.streams import CheckedStream
from roamcheck.checker.verdicts.verdict import Progress
from support.commands import roamcheck
from support.endings import COMMAND, closing


@pytest.fixture
def terminal(monkeypatch):
    monkeypatch.setattr(CheckedStream, "isatty", lambda _: True, raising=False)
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setenv("NO_COLOR", "1")


def test_check_output_fits_80_columns_without_wrapping_file_paths(terminal, tmp_path):
    output = roamcheck("check", "child-above-parent", "-v", cwd=tmp_path).stdout
    assert max(map(len, COMMAND.sub("", output).splitlines())) <= 80
    paths = {str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*.jsonl")}
    assert paths
    assert paths <= {*output.split()}


@pytest.mark.parametrize("topic", ["protocols", "properties", "assumptions", "scenarios"])
def test_list_output_fits_80_columns_without_wrapping_names(terminal, topic):
    output = roamcheck("list", topic).stdout
    assert max(map(len, output.splitlines())) <= 80
    assert {row["name"] for row in lists.LISTS[topic]()} <= {*output.split()}


def test_list_of_readings_shows_the_kind_of_each_value(terminal):
    output = roamcheck("list", "readings").stdout
    assert max(map(len, output.splitlines())) <= 80
    assert "values: original (literal), table (choice)" in output
    assert "Ours: fix, feature, choice" in output
    row = next(row for row in lists.reading_rows() if row["name"] == "on-return")
    assert (row["values"], row["kinds"]["reroute"]) == (["queue", "reroute"], "fix")


@pytest.mark.parametrize("command", ["list properties", "check child-above-parent --world both"])
def test_piped_output_has_no_trailing_spaces(command, tmp_path):
    output = roamcheck(*command.split(), cwd=tmp_path).stdout
    assert "routing-converged" in output
    assert " \n" not in output


def test_each_world_labels_its_own_assumptions(tmp_path):
    output = roamcheck("check", "child-above-parent", "--world", "both", cwd=tmp_path).stdout
    expected = r"relies on disconnects may be noticed late.* ideal .* assumes: .* noticed at once"
    assert re.search(expected, closing(output).text)


@pytest.mark.parametrize(
    ("returned", "details"),
    [(False, 'it is not true that "the phone is silent";'), ("it rang", "it rang;")],
)
def test_verdict_table_describes_why_a_property_is_violated(returned, details):
    def silent(phone):
        """the phone is silent"""
        return phone.rang == 0 or returned

    result = check(Network({"phone": Phone()}, [], [Inject("phone", "call")], always=[silent]))
    assert result[silent].cells()[2].startswith(details)


@pytest.mark.parametrize("world", ["real", "both"])
def test_open_flag_shows_the_printed_trace_in_a_browser(world, monkeypatch, tmp_path):
    urls = []
    monkeypatch.setattr("webbrowser.open", lambda url: urls.append(url) or True)
    result = roamcheck("check", "child-above-parent", "--open", "--world", world, cwd=tmp_path)
    [printed] = re.findall(r"(?m)^(\S+): a shortest counterexample", result.stdout)
    [url] = urls
    assert url.endswith(f"{'.real' * (world == 'both')}.{printed}.html")


def test_progress_line_is_erased_before_a_note_and_leaves_piped_output_alone(monkeypatch):
    def work(**options):
        with report.status() as show:
            show("working")
            logging.getLogger("roamcheck").warning("note: one")
            logging.getLogger("roamcheck").warning("note: two")
            report.say("result")

    monkeypatch.setattr(report, "has_status_line", lambda: True)
    monkeypatch.setenv("FORCE_COLOR", "1")  # makes rich treat the stream as a terminal
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setattr(report, "monotonic", count(0, 5).__next__)
    monkeypatch.setattr(check_command.check, "callback", work)
    result = roamcheck("check")
    assert "\r\x1b[2Kroamcheck: note: two\n" in result.stderr
    assert result.stdout == "result\n"


def test_check_help_lists_every_visible_option_once_with_model_options_first():
    listed = re.findall(r"(?m)^  (?:-v, )?(--[\w-]+)", roamcheck("check", "--help-all").stdout)
    options = [param for param in check_command.check.params if isinstance(param, click.Option)]
    assert sorted(listed) == sorted(option.opts[0] for option in options if not option.hidden)
    assert listed[0] == "--set"


def test_progress_line_shows_the_task_or_else_the_speed_of_the_search(monkeypatch):
    shown = []
    monkeypatch.setattr(report, "status", lambda _: nullcontext(lambda *line: shown.append(line)))
    searching = Progress(states=10, transitions=20, frontier=0, depth=3, seconds=2)
    with report.progress("model") as observe:
        observe(searching)
        observe(replace(searching, task="saving", share_done=0.5))
    assert shown[0][0].startswith("10 states, 5 states/s, depth 3, ")
    assert shown[1] == ("10 states, saving", 0.5)
