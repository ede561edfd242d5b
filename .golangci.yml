# Settings of golangci-lint v2; the version is pinned in the Makefile.
# Imports and purity are checked by
# internal/testutil/repo, not here.
version: "2"

run:
  timeout: 30m
  tests: true
  build-tags: [alerts, browsers, cgroups, clocks, compat, databases, growth, kafka, kubernetes, languages, life, mysql, network, nginx, platforms, sdks, soak]

linters:
  default: none
  enable:
    # Mistakes.
    - bodyclose
    - copyloopvar
    - durationcheck
    - errcheck
    - errorlint
    - fatcontext
    - govet
    - ineffassign
    - makezero
    - nilerr
    - nilnesserr
    - nosprintfhostport
    - reassign
    - staticcheck
    - unused
    - wastedassign
    # Style that CONTRIBUTING.md states.
    - depguard
    - funlen
    - gochecknoinits
    - gocritic
    - godox
    - misspell
    - nakedret
    - nolintlint
    - predeclared
    - revive
    - sloglint
    - unconvert
    - usestdlibvars
    - whitespace
  settings:
    depguard:
      rules:
        replaced:
          deny:
            - pkg: io/ioutil
              desc: use io and os
            - pkg: math/rand$
              desc: use math/rand/v2, seeded where a test prints its seed
            - pkg: github.com/pkg/errors
              desc: use errors and fmt
            - pkg: gopkg.in/yaml.v3
              desc: use go.yaml.in/yaml/v4
            - pkg: github.com/stretchr/testify
              desc: use testing, with messages as got and want
        logging:
          files: ["$all", "!$test"]
          deny:
            - pkg: log$
              desc: use log/slog
    errcheck:
      check-type-assertions: false
      exclude-functions:
        # They write to a terminal or a buffer; what fails there shows itself.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    funlen:
      lines: 70
      statements: -1
      ignore-comments: false
    gocritic:
      enabled-tags:
        - diagnostic
      disabled-checks:
        - commentedOutCode # takes formulas in comments for code
        - evalOrder # `return n, n.start()` is what it takes it for, rarely
        - exitAfterDefer # log.Fatal is how an example ends
    govet:
      enable-all: true
      disable:
        - fieldalignment # order of fields is for the reader
        - shadow # err in an inner scope is idiom
    nakedret:
      max-func-lines: 10
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: early-return
        - name: empty-block
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
          arguments: [disableStutteringCheck]
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: unexported-return
        - name: unreachable-code
        - name: unused-parameter
        - name: var-declaration
        - name: var-naming
    sloglint:
      static-msg: true
      no-mixed-args: true
      key-naming-case: snake
  exclusions:
    generated: strict
    warn-unused: false
    rules:
      # A source's driver registers itself; internal/source/driver.go says why.
      - path: internal/source/drivers/
        linters: [gochecknoinits]
      # A test may drop the error of closing or of a handler's write.
      - path: _test\.go
        linters: [errcheck]
        source: (Close|Unsubscribe|Shutdown|Write)\(

formatters:
  enable:
    - gofmt
  exclusions:
    generated: strict

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
