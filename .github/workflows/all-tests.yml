name: All tests

on:
  schedule:
    - cron: "17 2 * * *" # off the hour, when scheduled jobs are most often dropped
  workflow_dispatch:
  workflow_call: # from release.yml

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    # A folder runs in one process, and the slow rows of tests/formal alone take about 50 CPU minutes.
    # No shard has been timed on a runner, so the limit is generous.
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
          cache: pip
          cache-dependency-path: pyproject.toml
      # The runner has Chromium already.
      - run: sudo apt-get update -q && sudo apt-get install -y -q mosquitto redis-server spin
      - run: make check-all SHARD=${{ matrix.shard }}/4
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: durations-${{ matrix.shard }}
          path: build/durations/
