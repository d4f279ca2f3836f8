# Checks whose result depends on the day: the newest libraries and servers, and known vulnerabilities.
# The mutants and the processes of every release run here too, because they take too long for every change.
name: weekly

on:
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  latest:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: stable # net/http is one of the libraries
      - run: make latest

  servers:
    runs-on: ubuntu-latest
    container: golang:1.26-bookworm # the older servers come from a Debian mirror
    timeout-minutes: 120
    env:
      GOFLAGS: -buildvcs=false # git refuses a checkout that the container's user does not own
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - run: make test-servers

  mutants:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: "1.26"
      - run: make mutants

  releases:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # the releases come from the history
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: "1.26"
      - run: make test-releases

  govulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: stable # the standard library is scanned too
          check-latest: true
      - run: go install golang.org/x/vuln/cmd/govulncheck@v1.11.0
      - name: Scan the newest versions
        run: make vuln
      # These are minimums, which a service raises; see SECURITY.md. So findings, which give exit
      # status 3, are only reported. A scan that could not run still fails.
      - name: Scan the versions that the published modules require
        if: ${{ !cancelled() }}
        env:
          GOWORK: "off"
        run: |
          for dir in . echo5lock contrib/*; do
            status=0
            govulncheck -C "$dir" ./... || status=$?
            case $status in
              0) ;;
              3) echo "::warning::the minimum versions in $dir/go.mod have known vulnerabilities" ;;
              *) exit "$status" ;;
            esac
          done
