name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # from release.yml

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
          cache: pip
          cache-dependency-path: pyproject.toml
      - run: bash .ci/run

  windows:
    runs-on: windows-latest
    # These tests have passed only under Wine, so a failure here must not block a release.
    continue-on-error: true
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: pip install '.[sweeps]' pytest
      - run: pytest '@.ci/windows-tests'

  wheels:
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, ubuntu-24.04-arm, macos-latest]
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      # pyproject.toml lists the wheels, and how each is tested.
      - run: pip install 'cibuildwheel>=4.3,<5' && cibuildwheel --output-dir dist
      - uses: actions/upload-artifact@v7
        with:
          name: wheels-${{ matrix.os }}
          path: dist/*.whl

  sdist:
    runs-on: ubuntu-latest
    # This image has no C compiler, so the installation uses Zig's.
    container: python:3.15-slim
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - run: pip install build && ROAMCHECK_EXTENSION=none python -m build --sdist
      - run: ROAMCHECK_EXTENSION=required pip install dist/*.tar.gz
      - run: bash .ci/test-installation
      - uses: actions/upload-artifact@v7
        with:
          name: sdist
          path: dist/*.tar.gz
