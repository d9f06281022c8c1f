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

# The addresses of pages that were merged into others.
plugins:
  - search
  - redirects:
      redirect_maps:
        file-formats.md: files.md
        forgetting.md: privacy.md
        glossary.md: concepts.md
        hermes.md: coding-agents.md
        knowledge.md: users.md
        moving-data.md: backups.md
        open-webui.md: agents.md
        platforms.md: index.md
        scaling.md: cluster.md
        time-travel.md: debugging.md
        upgrading.md: operations.md

nav:
  - Home: index.md
  - Tutorial: tutorial.md
  - Concepts: concepts.md
  - Build:
      - chat.md
      - changes.md
      - privacy.md
      - users.md
      - groups.md
      - files.md
      - imports.md
      - learning.md
      - models.md
      - debugging.md
      - console.md
  - Connect:
      - client.md
      - typescript.md
      - api.md
      - agents.md
      - coding-agents.md
      - mem0.md
  - Operate:
      - operations.md
      - security.md
      - backups.md
      - cluster.md
      - runbook.md
  - Understand:
      - recall.md
      - reliability.md
      - benchmarks.md
  - Reference:
      - contexts.md
      - rules.md
      - rules-integrations.md
      - rules-operations.md
      - routes.md
      - errors.md
      - settings.md
      - Command line: cli.md
      - metrics.md
      - events.md
