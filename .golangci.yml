version: "2"

run:
  build-tags: [nomsgpack, lint] # nomsgpack as in make test-race; lint leaves out the SQLite driver, which is slow to analyze

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable: [errorlint, misspell, unparam]
  settings:
    errorlint:
      comparison: false # causes are compared with the exact values that the same package sets
    staticcheck:
      checks: [all, -QF*, -ST1020, -ST1021, -ST1022] # allows one doc comment for a group of names
  exclusions:
    presets: [std-error-handling] # errors of Close and of printing cannot be handled
    rules:
      # Tests check the effect of a step instead of its error, and spell out constant arguments for the reader.
      - path: (_test\.go|test/.*|^cmd/.*)$
        linters: [errcheck, unparam]
