#!/usr/bin/env bash
# Runs a command with the newest PostgreSQL first on the PATH, where the tests look for initdb. It
# comes from conda-forge, which needs micromamba.
#
#   with-newest-postgres.sh COMMAND...
set -euo pipefail

version=18.6

# Under root the tests run the server as the user nobody, who cannot read root's cache directory.
home=$(mktemp -d /tmp/latchkit-postgresql-XXXXXX)
trap 'rm -rf "$home"' EXIT
chmod 755 "$home"

micromamba create -y -q -p "$home/$version" -c conda-forge "postgresql=$version"
export PATH=$home/$version/bin:$PATH
echo "== $(postgres --version)"
"$@"
