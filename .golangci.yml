# `make test` and `make lint` run this on all code, tests too; see scripts/golangci-lint.
version: "2"
run:
  timeout: 15m
linters:
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - durationcheck
    - govet
    - ineffassign
    - nilerr
    - rowserrcheck
    - sqlclosecheck
    - staticcheck
    - unused
  settings:
    staticcheck:
      checks: ["all", "-ST1000", "-ST1003", "-ST1005", "-QF*"]
  exclusions:
    rules:
      - path: _test\.go
        linters: [bodyclose] # websocket.Dial closes it
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
formatters:
  enable:
    - gofmt
