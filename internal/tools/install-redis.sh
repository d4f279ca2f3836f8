#!/usr/bin/env bash
# Installs redis-server if it is missing. The tests start their own servers, so no service is left running.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

server=${LATCHKIT_REDIS_SERVER:-redis-server}

main() {
  if have "$server"; then return; fi

  if have apt-get; then
    apt_install redis-server
  elif have brew; then
    brew install redis # Homebrew does not start the service
  else
    explain_and_fail
  fi
  have "$server" || explain_and_fail
}

explain_and_fail() {
  cat >&2 <<'TXT'
install-redis: cannot install Redis on this system.
Please install redis-server 7.0 or newer (on macOS with Homebrew: brew install redis), or set
LATCHKIT_REDIS_SERVER to the path of a redis-server or valkey-server. To skip the tests that need a server, run
make quick LATCHKIT_REQUIRE_REDIS= LATCHKIT_DATABASES=
TXT
  exit 1
}

main
