"""Traces, logs and sweeps of the two models, created on first use."""

from functools import cache

import pytest

from support.commands import roamcheck
from support.contract import MODELS

RECIPES = {  # the command that writes into a folder, and the result's place there
    "trace": ("check --traces", "*.delivered.jsonl"),
    "logs": ("run --tasks --seeds 1 --logs", "0000"),
    "sweep": ("sweep --master none --out", None),
}


@pytest.fixture(scope="session")
def stored(tmp_path_factory):
    @cache
    def create(artifact, kind):
        (command, pattern), folder = RECIPES[artifact], tmp_path_factory.mktemp(artifact)
        result = roamcheck(*command.split(), folder, MODELS[kind])
        assert result.returncode in (0, 1), result.stderr
        return next(folder.glob(pattern)) if pattern else folder

    return create


@pytest.fixture(params=["scenario", "network"])
def kind(request):
    return request.param


@pytest.fixture(autouse=True)
def empty_folder(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
