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
      redirect_maps: # released programs print some of these paths (TestPrintedLinks)
        docs/any-language.md: docs/nats-clients.md
        docs/architecture.md: docs/internals/architecture.md
        docs/attributes.md: docs/audiences.md
        docs/audit.md: docs/reference/access.md#audit-log
        docs/backtests.md: docs/changes.md
        docs/banner-troubleshooting.md: docs/browser.md#why-does-my-banner-not-show
        docs/benchmarks.md: docs/reference/benchmarks.md
        docs/builder.md: docs/audiences.md
        docs/channels.md: docs/reference/channels.md
        docs/ci.md: docs/changes.md
        docs/cli.md: docs/reference/cli.md
        docs/cluster.md: docs/reference/cluster.md
        docs/console.md: docs/reference/console.md
        docs/destinations.md: docs/reference/destinations.md
        docs/entities.md: docs/identity.md#entities
        docs/existing-nats.md: docs/scale.md
        docs/first-run.md: docs/tutorial.md#connect-your-own-site
        docs/forward.md: docs/reference/nats-api.md#forwarding
        docs/guarantees.md: docs/reference/guarantees.md
        docs/http-api.md: docs/reference/http-api.md
        docs/import.md: docs/sync.md#import-past-events
        docs/integrations.md: docs/reference/guarantees.md#tested-integrations
        docs/kafka.md: docs/reference/kafka.md
        docs/limits.md: docs/reference/limits.md
        docs/measurement.md: docs/reference/measurement.md
        docs/move.md: docs/scale.md#move-to-a-cluster
        docs/nats-api.md: docs/reference/nats-api.md
        docs/openfeature.md: docs/browser.md#openfeature
        docs/privacy.md: docs/security.md
        docs/protocol.md: docs/internals/protocol.md
        docs/recipes.md: docs/reference/recipes.md
        docs/retention.md: docs/reference/stored-data.md
        docs/snowplow.md: docs/gateway.md#snowplow
        docs/sources.md: docs/reference/sources.md
        docs/stored-syncs.md: docs/sync.md#run-it-on-a-schedule
        docs/sync-guide.md: docs/sync.md
        docs/tour.md: docs/internals/tour.md
        docs/upgrade-older.md: docs/upgrade.md
        docs/webhooks.md: docs/reference/destinations.md#webhooks

nav:
  - Start:
      - Overview: README.md
      - docs/demo.md
      - docs/install.md
      - docs/tutorial.md
      - docs/concepts.md
      - docs/alternatives.md
      - All pages: docs/README.md
  - Events in, transitions out:
      - docs/nats-clients.md
      - docs/go-sdk.md
      - docs/gateway.md
      - docs/sync.md
      - docs/browser.md
  - Audiences:
      - docs/audiences.md
      - docs/identity.md
      - docs/catalog.md
      - docs/accounts.md
      - docs/changes.md
  - Messages:
      - docs/send.md
      - docs/campaigns.md
      - docs/sale.md
      - docs/consent.md
  - Operate:
      - docs/scale.md
      - docs/sizing.md
      - docs/operations.md
      - docs/backup.md
      - docs/upgrade.md
      - docs/security.md
  - Reference:
      - docs/reference/language.md
      - rules/SPEC.md
      - docs/reference/recipes.md
      - docs/reference/definitions.md
      - docs/reference/nats-api.md
      - docs/reference/http-api.md
      - docs/reference/cli.md
      - docs/reference/gateway.md
      - docs/reference/browser.md
      - docs/reference/sources.md
      - docs/reference/models.md
      - docs/reference/destinations.md
      - docs/reference/kafka.md
      - docs/reference/channels.md
      - docs/reference/measurement.md
      - docs/reference/console.md
      - docs/reference/cluster.md
      - deploy/README.md
      - docs/reference/alerts.md
      - docs/reference/access.md
      - docs/reference/stored-data.md
      - docs/reference/capacity.md
      - docs/reference/limits.md
      - docs/reference/guarantees.md
      - docs/reference/benchmarks.md
  - Releases:
      - CHANGELOG.md
      - docs/releases/0.9.0.md
      - docs/releases/0.8.0.md
      - docs/releases/0.7.0.md
      - docs/releases/0.6.0.md
      - docs/releases/0.5.0.md
      - docs/releases/0.4.0.md
      - docs/releases/0.3.0.md
      - docs/releases/0.2.0.md
      - docs/releases/0.1.0.md
  - Internals:
      - docs/internals/tour.md
      - docs/internals/sign-in.md
      - docs/internals/delivery.md
      - docs/internals/architecture.md
      - docs/internals/protocol.md
      - CONTRIBUTING.md
      - docs/internals/testing.md
      - docs/internals/presets.md
      - docs/internals/releasing.md
      - docs/internals/nats-server.md
      - SECURITY.md
