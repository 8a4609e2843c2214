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
    timeout-minutes: 240 # no runner has been timed, so the limit is generous
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
          cache: pip
          cache-dependency-path: pyproject.toml
      # The runner has Chromium already.
      - run: sudo apt-get update -q && sudo apt-get install -y -q mosquitto redis-server spin
      - run: make check-all
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: durations
          path: build/durations/
