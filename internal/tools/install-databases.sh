#!/usr/bin/env bash
# Installs the database servers that the tests start, if they are missing.
#
#   install-databases.sh [postgres] [mariadb] [pgbouncer]
#
# Without arguments it installs those in LATCHKIT_DATABASES (separated by commas), or PostgreSQL.
# The tests start their own servers, so nothing is left running as a service.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

# Debian puts mariadbd and pgbouncer there, which is not on an ordinary user's PATH.
PATH=$PATH:/usr/sbin

main() {
  local wanted=${*:-${LATCHKIT_DATABASES:-postgres}} name missing=()
  for name in ${wanted//,/ }; do
    is_installed "$name" || missing+=("$name")
  done
  [ "${#missing[@]}" != 0 ] || return 0

  if have apt-get; then
    install_with_apt "${missing[@]}"
  elif have brew; then
    brew install "${missing[@]/postgres/postgresql@17}"
  fi

  for name in "${missing[@]}"; do
    is_installed "$name" || fail "cannot install $name on this system. Install it and put its programs on the PATH."
  done
}

is_installed() {
  case $1 in
    postgres) have_postgres ;;
    mariadb) have mariadbd ;;
    pgbouncer) have pgbouncer ;;
    sqlite) ;; # the driver contains it
    *) fail "unknown database $1: must be postgres, mariadb, pgbouncer or sqlite" ;;
  esac
}

# Keep these places in step with internal/testutil/sqltest.
have_postgres() {
  have initdb ||
    compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null ||
    compgen -G '/opt/homebrew/opt/postgresql*/bin/initdb' >/dev/null ||
    compgen -G '/usr/local/opt/postgresql*/bin/initdb' >/dev/null
}

install_with_apt() {
  local name packages=()
  for name in "$@"; do
    case $name in
      postgres) packages+=(postgresql) ;;
      mariadb) packages+=(mariadb-server-core) ;; # the server's binary without the service
      pgbouncer) packages+=(pgbouncer) ;;
    esac
  done
  apt_install "${packages[@]}"
}

fail() {
  echo "install-databases: $1" >&2
  exit 1
}

main "$@"
