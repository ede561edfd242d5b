name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

# Together, the Linux jobs run the steps of .ci/run, and stage-long.
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
      - run: make test

  stage:
    strategy:
      fail-fast: false
      matrix:
        stage: [e2e, static, clients, unit, sim, race, long]
    runs-on: ubuntu-latest
    # The stages install Debian packages as root.
    container: golang:1.26-trixie
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # make compat builds the releases from the history
      - uses: actions/setup-node@v6
        with:
          node-version: 22
      - run: apt-get update -qq && apt-get install -y -qq bzip2 python3-venv
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make stage-${{ matrix.stage }} RETRY=true

  # A container may not create network namespaces, so this stage runs on the machine itself.
  network:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
          cache: false # root would own the cached files
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: sudo --preserve-env=HOME env "PATH=$PATH" make stage-network RETRY=true

  # This job is no step of .ci/run: it needs the Go vulnerability database, so its result can change without a commit.
  vulnerabilities:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
      - run: make vulnerabilities

  # macOS has make 3.81 and bash 3.2.
  macos:
    runs-on: macos-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
      - run: make demo FLAGS='--for 10s'
      - run: make test

  # Windows restricts truncating, replacing and deleting open files.
  windows:
    runs-on: windows-latest
    timeout-minutes: 30
    steps:
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
      - run: go run ./cmd/usher version
      - run: go test ./bus/internal/recordfile ./internal/base/filelock ./internal/ops/migrate
      - run: go test ./internal/source/traitsync -run '^Test(NothingIsLost|OnlyWhatChanged|Resume|Shape|Damage)$'
