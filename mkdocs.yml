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
  - Guides:
      - A protocol of your own: docs/your-protocol.md
      - Claims in a test suite: docs/guides/tests.md
      - Read a trace: docs/guides/traces.md
      - Scenarios: docs/guides/scenarios.md
      - How often it goes wrong: docs/guides/simulate.md
      - Run it and check its logs: docs/guides/run.md
      - Large state spaces: docs/guides/large.md
      - Sweeps: docs/guides/sweeps.md
      - One scenario on Spark: docs/guides/one-scenario-on-spark.md
      - Proofs: docs/guides/proofs.md
  - Reference:
      - Python API: docs/reference/api.md
      - Commands: docs/reference/commands.md
      - Files: docs/reference/files.md
      - State identity: docs/reference/state.md
      - Limits: docs/reference/limits.md
      - Compatibility: docs/reference/compatibility.md
      - Semantics: docs/semantics.md
      - Readings: docs/reference/readings.md
      - Verdicts: docs/reference/verdicts.md
      - Papers: docs/reference/papers.md
  - Findings: FINDINGS.md
  - To change roamcheck:
      - Architecture: ARCHITECTURE.md
      - Contributing: CONTRIBUTING.md
      - Tests: tests/README.md
      - Changes: CHANGELOG.md
