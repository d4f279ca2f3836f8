#!/usr/bin/env bash
# Installs redis-server, and a C compiler for the race detector, if they are missing. The tests start
# their own servers, so no service is left running.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

server=${LATCHKIT_REDIS_SERVER:-redis-server}

main() {
  local missing=()
  have "$server" || missing+=(redis-server)
  have "${CC:-cc}" || have gcc || have clang || missing+=(gcc libc6-dev)
  [ "${#missing[@]}" != 0 ] || return 0

  if have apt-get; then
    apt_install "${missing[@]}"
  elif have brew; then
    have "$server" || brew install redis # Homebrew does not start the service
  else
    explain_and_fail
  fi
  have "$server" || explain_and_fail
}

explain_and_fail() {
  cat >&2 <<'TXT'
install-redis: cannot install Redis on this system.
Please install redis-server 7.0 or newer (on macOS with Homebrew: brew install redis) and a C compiler, or set
LATCHKIT_REDIS_SERVER to the path of a redis-server or valkey-server. To skip the tests that need a server, run
make quick LATCHKIT_REQUIRE_REDIS= LATCHKIT_DATABASES=
TXT
  exit 1
}

main
