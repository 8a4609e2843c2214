"""Copies of the algorithm modules are isolated, complete, and keep files, lines and tags."""

import sys

from roamcheck.checker.papers.coverage.instrumentation import (
    reachable_functions,
    recompile,
    source,
    tags,
    transcribed_ranges,
)
from roamcheck.spec.protocols import ALGORITHMS, PROTOCOLS


def unchanged(module: str, text: str) -> str:
    return text


def test_instrumentation_leaves_the_original_modules_unchanged() -> None:
    before = {name: dict(vars(module)) for name, module in ALGORITHMS.items()}
    copies = recompile(unchanged)
    assert list(copies) == list(ALGORITHMS)
    assert all(
        copies[name] is not ALGORITHMS[name]
        and sys.modules[copies[name].__name__] is ALGORITHMS[name]
        for name in copies
    )
    assert {name: dict(vars(module)) for name, module in ALGORITHMS.items()} == before


def test_instrumented_modules_import_instrumented_copies_of_algorithm_modules_only() -> None:
    copies = recompile(unchanged)
    on_mig = copies["alg4_timestamped_clients"]
    assert (
        on_mig.send_queued_messages
        is copies["alg2_replay"].send_queued_messages
        is not ALGORITHMS["alg2_replay"].send_queued_messages
    )
    assert on_mig.answer_stale is copies["alg7_consistency"].answer_stale
    assert copies["returns"].on_rep is copies["alg2_replay"].on_rep
    assert on_mig.Broker is ALGORITHMS["alg4_timestamped_clients"].Broker


def test_ast_transform_of_a_module_is_visible_to_its_importers() -> None:
    copies = recompile(
        lambda module, text: (
            text.replace("def on_rep(", "changed = True\ndef on_rep(")
            if module == "alg2_replay"
            else text
        )
    )
    assert copies["returns"].on_rep.__globals__["changed"] is True
    assert not hasattr(ALGORITHMS["alg2_replay"], "changed")


def test_instrumented_modules_keep_file_names_and_line_numbers() -> None:
    copies = recompile(unchanged)
    for name, module in ALGORITHMS.items():
        assert copies[name].__file__ == module.__file__
        for key, function in vars(module).items():
            if hasattr(function, "__code__"):
                assert (
                    vars(copies[name])[key].__code__.co_firstlineno
                    == function.__code__.co_firstlineno
                )
                assert vars(copies[name])[key].__code__.co_filename == function.__code__.co_filename


def test_instrumented_modules_see_injected_builtins() -> None:
    copies = recompile(lambda module, text: text + "\nseen = given\n", {"given": 7})
    assert {module.seen for module in copies.values()} == {7}


def test_copies_import_each_other_in_any_order_and_form() -> None:
    imports = "from ..algorithms import returns\nfrom ..algorithms.returns import concerned"
    copies = recompile(lambda module, text: f"{text}\n{imports}\n")
    assert copies["alg2_replay"].returns is copies["returns"]
    assert copies["alg2_replay"].concerned is copies["returns"].concerned


def test_pseudocode_line_tags_cite_both_technical_report_and_journal_paper() -> None:
    assert [str(span) for span in transcribed_ranges("alg6_bmig")] == [
        "TR19 Alg. 6 l.13–47",
        "WN23 Alg. 4 l.73–115",
    ]
    assert transcribed_ranges("clients") == transcribed_ranges("returns") == ()
    lines = source("alg6_bmig").splitlines()
    tag = next(
        printed for line, printed in tags("alg6_bmig").items() if "is_closer(i" in lines[line - 1]
    )
    assert [str(printed) for printed in tag] == ["TR19 Alg. 6 l.23–24", "WN23 Alg. 4 l.81–82"]
    assert 23 in tag[0]
    assert 24 in tag[0]
    assert 25 not in tag[0]


def test_reachable_functions_follow_the_call_graph() -> None:
    def reachable(protocol: str, *modules: str) -> set[str]:
        return {
            name for module, name in reachable_functions(PROTOCOLS[protocol]) if module in modules
        }

    assert reachable("mft-pubsub", "alg1_mobile_clients", "alg2_replay") == {
        "on_pub",
        "on_rep",
        "send_queued_messages",
    }
    assert {"is_closer", "send_subscriptions", "announced", "has_live_hop"} <= reachable(
        "mft-pubsub", "alg5_migrate", "alg6_bmig", "alg7_consistency"
    )
    assert (
        reachable(
            "modular", "alg4_timestamped_clients", "alg5_migrate", "alg6_bmig", "alg7_consistency"
        )
        == set()
    )
    assert reachable("modular-2016", "alg1_mobile_clients", "alg2_replay") == set()
