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
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6 # the Makefile reads Go's settings
        with:
          go-version: "1.26"
          check-latest: true
          cache: false
      - run: make site
      - uses: actions/upload-pages-artifact@v5
        with:
          path: bin/site
      - id: deploy
        uses: actions/deploy-pages@v5
