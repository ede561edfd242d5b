name: Site

on:
  push:
    branches: [main]

permissions:
  contents: read
  pages: write
  id-token: write

concurrency:
  group: site

jobs:
  publish:
    runs-on: ubuntu-latest
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5 # the Makefile reads Go's settings
        with:
          go-version-file: go.mod
          cache: false
      - run: make site
      - uses: actions/upload-pages-artifact@v3
        with:
          path: bin/site
      - id: deploy
        uses: actions/deploy-pages@v4
