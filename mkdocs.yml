# The documentation as a site: `make docs`, which puts links to all pages into build/pages.
site_name: roamcheck
docs_dir: build/pages
site_dir: build/site
theme: { name: readthedocs, highlightjs: false }
plugins: [search]
markdown_extensions:
  - toc: { permalink: true }
  - pymdownx.superfences:
      custom_fences:
        - { name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_div_format }
extra_javascript: # draws the charts; without a network they stay text
  - https://cdn.jsdelivr.net/npm/mermaid@11/dist/mermaid.min.js
validation:
  omitted_files: ignore # pages that are linked and not in the menu
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
nav:
  - roamcheck: README.md
  - Installation: docs/install.md
  - Tutorial: docs/tutorial.md
  - Your protocol:
      - Writing a model: docs/your-protocol.md
      - Timers and bounds: docs/guides/timers.md
      - Choosing a fault model: docs/guides/faults.md
      - Recipes: docs/guides/recipes.md
      - Checking a library: docs/guides/libraries.md
      - Checking an asyncio program: docs/guides/asyncio.md
      - Testing with pytest: docs/guides/tests.md
      - Continuous integration: docs/guides/ci.md
      - Traces: docs/guides/traces.md
      - Probabilities: docs/guides/probability.md
      - Simulation: docs/guides/simulate.md
      - Running nodes: docs/guides/run.md
      - Large state spaces: docs/guides/large.md
      - Sweeps: docs/guides/sweeps.md
      - One search on Spark: docs/guides/one-scenario-on-spark.md
  - Reference:
      - Glossary: docs/reference/glossary.md
      - Network semantics: docs/reference/networks.md
      - Faults and time: docs/reference/faults.md
      - Probabilities under loss: docs/reference/probability.md
      - Class nodes: docs/reference/class-nodes.md
      - Programs: docs/reference/programs.md
      - State identity: docs/reference/state.md
      - What a check can change: docs/reference/isolation.md
      - Python API: docs/reference/api.md
      - Commands: docs/reference/commands.md
      - Files: docs/reference/files.md
      - Wire protocol: docs/reference/wire.md
      - Limits: docs/reference/limits.md
      - Performance: docs/performance.md
      - Compatibility: docs/reference/compatibility.md
  - Bundled protocols:
      - Papers: docs/reference/papers.md
      - Scenarios: docs/guides/scenarios.md
      - Scenarios in other commands: docs/guides/scenario-tools.md
      - Vary an algorithm: docs/guides/variants.md
      - Comparing protocols: docs/guides/scenario-sweeps.md
      - Radio evaluation: docs/guides/radio.md
      - Brokers for applications: docs/guides/brokers.md
      - Scenario semantics: docs/semantics.md
      - Readings: docs/reference/readings.md
      - Verdicts: docs/reference/verdicts.md
      - Proofs: docs/guides/proofs.md
  - Findings:
      - Summary: FINDINGS.md
      - Published protocols: docs/findings/protocols.md
      - Heartbeat overlay: docs/findings/overlay.md
      - Phoenix: docs/findings/phoenix.md
      - Repaired protocol: docs/findings/repair.md
      - Checks of the repair: docs/findings/repair-checks.md
      - Odds under radio loss: docs/findings/odds.md
      - Simulation and TCP runs: docs/findings/evaluation.md
      - Failures in h2: docs/findings/h2.md
      - Failures in asyncio libraries: docs/findings/asyncio.md
      - Failures in distributed systems: docs/findings/systems.md
  - Development:
      - Architecture: ARCHITECTURE.md
      - Contributing: CONTRIBUTING.md
      - Tests: tests/README.md
      - Changelog: CHANGELOG.md
