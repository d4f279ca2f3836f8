#!/usr/bin/env bash
# Runs every fuzz target of the repository in turn.
#
#   fuzz.sh DURATION      the time for each target, such as 30s
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

duration=${1:?usage: fuzz.sh DURATION}

grep -rlE --include='*_test.go' '^func Fuzz' . | xargs -r -n 1 dirname | sort -u | while read -r dir; do
  for target in $(sed -nE 's/^func (Fuzz[A-Za-z0-9_]*)\(.*/\1/p' "$dir"/*_test.go); do
    echo "$dir: $target"
    go test -run '^$' -fuzz "^$target\$" -fuzztime "$duration" "$dir" </dev/null
  done
done
