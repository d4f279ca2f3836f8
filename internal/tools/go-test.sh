#!/usr/bin/env bash
# Runs go test, and fails if it has not run the tests that were asked for. go test itself passes
# when -run selects nothing, or only tests that skip.
#
#   go-test.sh 'NAME...' [go test arguments]
#
# It runs the named tests, and each NAME must match one that passes. A NAME is a regular expression
# for a whole name, such as TestHooks_.* or TestChaos/redis/forget. If the list is empty, the
# arguments select the tests, and must select at least one. With -run, one of them must pass, and
# those that skip are listed.
set -euo pipefail

read -ra names <<<"$1"
shift

log=$(mktemp)
trap 'rm -f "$log"' EXIT

fail() {
  echo "go-test: $*" >&2
  exit 1
}

# Only -v lists the tests that pass or skip. Its output is shown if the caller asks for it, or on a failure.
run_verbosely() {
  if [[ " $* " == *" -v "* ]]; then
    go test "$@" | tee "$log"
  elif go test -v "$@" >"$log"; then
    grep -E '^(ok |SKIPPED | *--- SKIP)' "$log" || true
  else
    cat "$log"
    grep -E '^ *--- FAIL' "$log" || true # repeated at the end, because a CI log may be truncated
    exit 1
  fi
}

# A test passes even if all its subtests skip, so only one without subtests counts.
has_passing_test() {
  awk '$1 == "---" { if (passed && index($3, passed "/") != 1) exit; passed = $2 == "PASS:" ? $3 : "" }
    END { exit !passed }' "$log"
}

require_selection() {
  grep -qE '^ok .*[^]]$' "$log" || fail "no test was selected" # such a package ends in [no tests to run]
}

if [ "${#names[@]}" = 0 ] && [[ " $* " == *" -run "* ]]; then
  run_verbosely "$@"
  require_selection
  has_passing_test || fail "every selected test was skipped"
  exit
elif [ "${#names[@]}" = 0 ]; then
  go test "$@" | tee "$log"
  require_selection
  exit
fi

pattern=
for name in "${names[@]}"; do
  pattern+="${pattern:+|}^${name//\//\$/^}\$"
done

run_verbosely -run "$pattern" "$@"

for name in "${names[@]}"; do
  grep -qE "^ *--- PASS: $name \(" "$log" || fail "no test named $name has passed; it was renamed or skipped"
done
