# `make docs` builds the manual into site/. `make reference` writes its generated pages.
site_name: engram
site_description: A memory service for LLM agents
use_directory_urls: false  # so that site/index.html can be read without a web server; only the search needs one
strict: true

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false  # the site loads nothing from other hosts
  features:
    - content.code.copy
    - navigation.footer
    - navigation.sections
    - search.highlight
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate

extra_css:
  - site.css

markdown_extensions:
  - tables
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      # The same anchors as on GitHub, so that a link works in both places.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

nav:
  - Home: index.md
  - Tutorial: tutorial.md
  - Concepts: concepts.md
  - How-to guides:
      - Build:
          - client.md
          - typescript.md
          - chat.md
          - agents.md
          - coding-agents.md
          - hermes.md
          - open-webui.md
          - mem0.md
          - users.md
          - files.md
          - file-formats.md
          - forgetting.md
          - knowledge.md
          - learning.md
          - models.md
          - debugging.md
          - time-travel.md
          - console.md
      - Operate:
          - operations.md
          - upgrading.md
          - security.md
          - cluster.md
          - moving-data.md
          - scaling.md
          - runbook.md
  - Reference:
      - api.md
      - routes.md
      - errors.md
      - settings.md
      - Command line: cli.md
      - metrics.md
      - events.md
      - platforms.md
      - glossary.md
  - Internals:
      - recall.md
      - reliability.md
      - benchmarks.md
