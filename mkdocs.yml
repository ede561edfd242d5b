# The documentation site. `make site` builds it into bin/site from the repository's Markdown.
site_name: Usher
site_description: Real-time, same-session audiences
repo_url: https://github.com/usher-audiences/usher
edit_uri: edit/main/
docs_dir: bin/site-source
site_dir: bin/site
strict: true

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false
  features: [navigation.sections, content.code.copy, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: black}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: black}

markdown_extensions:
  - tables
  - sane_lists
  - pymdownx.highlight
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # GitHub's anchors
  - pymdownx.superfences:
      custom_fences:
        - {name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format ""}

plugins:
  - search
  - redirects:
      redirect_maps:
        docs/any-language.md: docs/nats-clients.md

nav:
  - Learn:
      - Overview: README.md
      - docs/demo.md
      - docs/install.md
      - Tutorial: docs/tutorial.md
      - docs/concepts.md
      - docs/alternatives.md
      - All pages: docs/README.md
  - Guides:
      - Use NATS:
          - docs/nats-clients.md
          - docs/go-sdk.md
      - Define:
          - docs/audiences.md
          - docs/reference/recipes.md
          - docs/backtests.md
          - docs/changes.md
          - docs/attributes.md
          - Entities: docs/entities.md
          - docs/identity.md
          - docs/consent.md
          - docs/measurement.md
          - docs/ci.md
      - Use the console:
          - docs/reference/console.md
          - docs/builder.md
          - docs/campaigns.md
      - Data in:
          - First run: docs/first-run.md
          - docs/gateway.md
          - docs/snowplow.md
          - docs/sync-guide.md
          - docs/reference/sources.md
          - docs/forward.md
          - docs/import.md
      - Data out:
          - docs/send.md
          - docs/kafka.md
          - Browser: docs/browser.md
          - docs/banner-troubleshooting.md
          - docs/openfeature.md
      - Operate:
          - docs/scale.md
          - deploy/README.md
          - docs/existing-nats.md
          - docs/sizing.md
          - docs/operations.md
          - docs/backup.md
          - docs/move.md
          - docs/upgrade.md
          - docs/upgrade-older.md
          - docs/security.md
          - SECURITY.md
          - docs/privacy.md
          - docs/audit.md
  - Reference:
      - rules/SPEC.md
      - docs/reference/guarantees.md
      - docs/sync.md
      - docs/reference/destinations.md
      - docs/channels.md
      - docs/reference/cli.md
      - docs/reference/http-api.md
      - docs/reference/nats-api.md
      - docs/reference/limits.md
      - docs/reference/stored-data.md
      - Tested integrations: docs/integrations.md
      - docs/reference/benchmarks.md
      - CHANGELOG.md
  - Internals:
      - docs/internals/tour.md
      - docs/internals/architecture.md
      - docs/internals/protocol.md
      - docs/internals/cluster.md
      - CONTRIBUTING.md
