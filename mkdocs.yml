# The documentation as a site: `make docs`, which puts links to all pages into build/pages.
site_name: roamcheck
docs_dir: build/pages
site_dir: build/site
theme: { name: readthedocs, highlightjs: false }
hooks: [docs/api_signatures.py]
plugins:
  - search
  - mkdocstrings: # fills docs/reference/api.md. It only reads the source, so nothing is compiled.
      handlers:
        python:
          paths: [build/source] # the folders under their import names, linked by `make docs`
          options:
            extensions: [docs/api_signatures.py]
            allow_inspection: false
            heading_level: 3
            members: false # the page lists those that are public
            filters: ["!."]
            show_root_heading: true
            show_root_full_path: false
            show_source: false
            merge_init_into_class: true
            separate_signature: true
            show_signature_annotations: true
            show_overloads: false
            line_length: 80
            docstring_section_style: list
markdown_extensions:
  - toc: { permalink: true }
  - pymdownx.highlight # Pygments marks the tokens during the build, and site.css colours them
  - pymdownx.superfences
extra_css: [docs/site.css]
validation:
  omitted_files: ignore # pages that are linked and not in the menu
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
nav:
  - roamcheck: README.md
  - Contents: docs/README.md
  - Start:
      - Installation: docs/install.md
      - Choosing a model and a search: docs/guides/choosing.md
      - Change a published protocol: docs/guides/variants.md
      - Write a publish/subscribe protocol: docs/guides/pubsub.md
      - "Tutorial: a protocol": docs/tutorial.md
      - Check a routing protocol: docs/guides/routing.md
      - Prove that routes never loop: docs/guides/proofs.md
      - Glossary: docs/reference/glossary.md
  - The papers:
      - Findings: FINDINGS.md
      - Scenarios: docs/guides/scenarios.md
      - What is transcribed: docs/reference/papers.md
      - Scopes: docs/reference/scopes.md
      - Variants: docs/reference/variant.md
      - Comparisons: docs/reference/compare.md
      - Scenario semantics: docs/semantics.md
      - The TLA+ specification: spec/formal/README.md
      - The published bugs: docs/findings/protocols.md
      - The repair and its proof: docs/findings/repair.md
      - Rival protocols: docs/findings/rivals.md
      - Published failures of routing: docs/findings/routing.md
      - Radio: docs/findings/radio.md
      - Delivery under loss: docs/guides/loss.md
      - The broker: docs/guides/brokers.md
  - Guides:
      - Writing a model: docs/your-protocol.md
      - Faults, timers and time: docs/guides/faults.md
      - Recipes: docs/guides/recipes.md
      - Libraries, stubs and refusals: docs/guides/libraries.md
      - Hunts: docs/guides/hunts.md
      - pytest and CI: docs/guides/tests.md
      - A property suite: docs/guides/suite.md
      - Reading a counterexample: docs/guides/traces.md
      - When a search is too large: docs/guides/large.md
      - Probability: docs/guides/probability.md
      - Spark: docs/guides/spark.md
      - Running nodes: docs/guides/run.md
  - Reference:
      - Networks, faults and time: docs/reference/networks.md
      - Nodes, state and known holes: docs/reference/nodes.md
      - Hunts: docs/reference/hunts.md
      - Every small graph: docs/reference/graph-scopes.md
      - Publish/subscribe protocols: docs/reference/pubsub.md
      - A table of several models: docs/reference/tables.md
      - Counters: docs/reference/counters.md
      - Proofs of loop freedom: docs/reference/proofs.md
      - Probability: docs/reference/probability.md
      - Isolation: docs/reference/isolation.md
      - Python API: docs/reference/api.md
      - Keywords: docs/reference/keywords.md
      - Commands and limits: docs/reference/commands.md
      - What makes a gate pass: docs/reference/gate.md
      - Warnings: docs/reference/warnings.md
      - Refusals: docs/reference/refusals.md
      - Clusters: docs/reference/clusters.md
      - Files: docs/reference/files.md
      - Performance: docs/performance.md
  - asyncio programs:
      - Contents: docs/asyncio.md
      - "Tutorial: an asyncio service": docs/tutorial-asyncio.md
      - Programs: docs/reference/programs.md
      - Deviations: docs/reference/deviations.md
      - Bugs found in libraries: docs/findings/libraries.md
      - Inside programs: docs/internals/programs.md
  - Project:
      - Stored data and upgrading: docs/reference/compatibility.md
      - Changelog: CHANGELOG.md
      - Architecture: ARCHITECTURE.md
      - Extensions: extensions/README.md
      - Contributing: CONTRIBUTING.md
      - Tests: tests/README.md
  - Internals:
      - Mobile protocols: docs/internals/protocols.md
      - One seed: docs/internals/one-seed.md
      - One check: docs/internals/one-check.md
      - CPython and native code: docs/internals/cpython.md
      - Extending: docs/internals/extending.md
  - Appendix:
      - Verdicts: docs/appendix/verdicts.md
      - Readings: docs/appendix/readings.md
      - Prose and pseudocode: docs/appendix/prose.md
      - Tables of the findings: docs/appendix/findings.md
      - Benchmarks: docs/appendix/benchmarks.md
