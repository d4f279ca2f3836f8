#!/usr/bin/env bash
# Installs programs that only CI and the long tests need, if they are missing.
#
#   install-extras.sh [promtool] [curl]
#
# promtool tests the alert rules, and the tutorial uses curl.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

fail() {
  echo "install-extras: $1" >&2
  exit 1
}

missing=()
for name in "$@"; do
  case $name in
    promtool) have promtool || missing+=(prometheus) ;;
    curl) have curl || missing+=(curl) ;;
    *) fail "unknown program $name: must be promtool or curl" ;;
  esac
done
[ "${#missing[@]}" != 0 ] || exit 0

if have apt-get; then
  apt_install "${missing[@]}"
elif have brew; then
  brew install "${missing[@]}"
else
  fail "cannot install packages on this system. Please install: ${missing[*]}"
fi
