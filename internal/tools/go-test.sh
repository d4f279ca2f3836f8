#!/usr/bin/env bash
# Runs go test, and fails if it has not run the tests that were asked for. go test itself passes
# when -run selects nothing, or only tests that skip.
#
#   go-test.sh 'NAME...' [go test arguments]
#
# It runs the named tests, and each NAME must match one that passes. A NAME is a regular expression
# for a whole name, such as TestHooks_.* or TestChaos/redis/forget. If the list is empty, the
# arguments select the tests, and must select at least one.
set -euo pipefail

read -ra names <<<"$1"
shift

log=$(mktemp)
trap 'rm -f "$log"' EXIT

fail() {
  echo "go-test: $*" >&2
  exit 1
}

if [ "${#names[@]}" = 0 ]; then
  go test "$@" | tee "$log"
  grep -qE '^ok .*[^]]$' "$log" || fail "no test was selected" # such a package ends in [no tests to run]
  exit
fi

pattern=
for name in "${names[@]}"; do
  pattern+="${pattern:+|}^${name//\//\$/^}\$"
done

# Only -v lists the tests that pass. Its output is shown if the caller asks for it, or on a failure.
if [[ " $* " == *" -v "* ]]; then
  go test -run "$pattern" "$@" | tee "$log"
elif go test -run "$pattern" -v "$@" >"$log"; then
  grep -E '^(ok |--- SKIP)' "$log"
else
  cat "$log"
  exit 1
fi

for name in "${names[@]}"; do
  grep -qE "^ *--- PASS: $name \(" "$log" || fail "no test named $name has passed; it was renamed or skipped"
done
