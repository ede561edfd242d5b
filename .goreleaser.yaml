# Release archives, in bin/release. To build them without publishing:
#
#   goreleaser release --snapshot --clean
version: 2
project_name: usher
dist: bin/release

# Each system links other modules. The underscore hides the copied sources from `go build ./...`.
before:
  hooks:
    - sh deploy/licenses.sh bin/_licenses/linux linux
    - sh deploy/licenses.sh bin/_licenses/darwin darwin
    - sh deploy/licenses.sh bin/_licenses/windows windows

builds:
  - main: ./cmd/usher
    env: [CGO_ENABLED=0]
    # The binary takes its version from the git tag that Go records, or else from cluster/node/build.go.
    flags: [-trimpath, -buildvcs=true]
    ldflags: [-s -w]
    mod_timestamp: "{{ .CommitTimestamp }}"
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]

archives:
  - formats: [tar.gz]
    format_overrides:
      - goos: windows
        formats: [zip]
    files:
      - LICENSE
      - README.md
      - CHANGELOG.md
      - docs/releases/*
      - deploy/nats/*
      - deploy/systemd/*
      - src: bin/_licenses/{{ .Os }}
        dst: licenses

checksum:
  name_template: checksums.txt

changelog:
  disable: true

release:
  draft: true
