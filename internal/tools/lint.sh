#!/usr/bin/env bash
# Runs golangci-lint on all modules. The first run installs it into a cache directory: from
# conda-forge if micromamba is available, and otherwise with go install, which takes a few minutes.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

version=2.12.2
home=${LATCHKIT_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/latchkit}/golangci-lint-$version

if [ ! -x "$home/bin/golangci-lint" ]; then
  echo "lint: installing golangci-lint $version, once" >&2
  micromamba create -y -q -p "$home" -c conda-forge "golangci-lint=$version" ||
    GOTOOLCHAIN=auto GOWORK=off GOFLAGS='' GOBIN=$home/bin go install "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$version"
fi

# Each checkout has its own cache, because cached findings name the files of the checkout.
export GOLANGCI_LINT_CACHE=$home/cache$PWD
go list -m -f '{{.Dir}}/...' | xargs "$home/bin/golangci-lint" run
