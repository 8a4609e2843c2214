# The documentation as a site: `make docs`, which puts links to all pages into build/pages.
site_name: roamcheck
docs_dir: build/pages
site_dir: build/site
theme: { name: readthedocs, highlightjs: false }
hooks: [docs/api_signatures.py]
plugins:
  - search
  - mkdocstrings: # fills docs/api.md. It only reads the source, so nothing is compiled.
      handlers:
        python:
          paths: [build/source] # the folders under their import names, linked by `make docs`
          options:
            extensions: [docs/api_signatures.py]
            allow_inspection: false
            heading_level: 3
            members: false # docs/api_objects.txt lists those that are public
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
  - Contents and installation: docs/README.md
  - A study:
      - From a variant to a figure: docs/study.md
      - Semantics: docs/semantics.md
      - Scenarios: docs/scenarios.md
      - Variants: docs/variants.md
      - Sweeps: docs/sweeps.md
      - Verdicts: docs/verdicts.md
  - Your own protocol:
      - Tutorial: docs/tutorial.md
      - Nodes: docs/nodes.md
      - Networks: docs/networks.md
      - Searches: docs/searches.md
      - Publish/subscribe: docs/pubsub.md
      - Running nodes and brokers: docs/running.md
  - asyncio programs:
      - Tutorial: docs/tutorial-asyncio.md
      - Programs: docs/programs.md
  - Findings:
      - Overview: FINDINGS.md
      - The published protocols: docs/findings/protocols.md
      - The repair and its proof: docs/findings/repair.md
      - Radio: docs/findings/radio.md
      - Other protocols and libraries: docs/findings/others.md
      - The TLA+ specification: spec/formal/README.md
  - Reference:
      - Warnings and refusals: docs/warnings.md
      - Formats: docs/formats.md
      - Python API: docs/api.md
      - Performance: docs/performance.md
  - Project:
      - Changelog: CHANGELOG.md
      - Architecture: ARCHITECTURE.md
      - Extensions: extensions/README.md
      - Contributing: CONTRIBUTING.md
      - Tests: tests/README.md
  - Internals:
      - Mobile protocols: docs/internals/protocols.md
      - One seed: docs/internals/one-seed.md
      - One check: docs/internals/one-check.md
      - Programs: docs/internals/programs.md
      - CPython and native code: docs/internals/cpython.md
      - Extending: docs/internals/extending.md
