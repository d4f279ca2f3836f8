#!/usr/bin/env bash
# Runs tests against other versions of Redis and Valkey. The older ones come from Debian's suites,
# and the newest from conda-forge. All are unpacked into a cache directory with their libraries, so
# nothing is installed on the system. It needs Debian or a derivative with a Debian mirror, and
# micromamba.
#
#   test-servers.sh [go test arguments]      default: the packages that use Redis
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

cache=${LATCHKIT_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/latchkit}/servers

# Each entry is SOURCE:NAME, where the source is a Debian suite or a version on conda-forge.
# LATCHKIT_SERVERS selects others, separated by spaces.
read -ra servers <<<"${LATCHKIT_SERVERS:-bullseye:redis trixie:redis trixie:valkey 8.8.0:redis 9.1.0:valkey}"

main() {
  [ $# -gt 0 ] || set -- ./core/... ./fallback/... ./ginlock/... ./grpclock/...

  local server failed=()
  for server in "${servers[@]}"; do
    fetch "$server"
    echo "== $("$(launcher "$server")" --version)"
    # -p 1: the tests of the transport fail if other packages take their CPU.
    LATCHKIT_REDIS_SERVER=$(launcher "$server") LATCHKIT_REQUIRE_REDIS=1 go test -p 1 -count=1 "$@" || failed+=("$server")
  done

  [ ${#failed[@]} = 0 ] || fail "failed with ${failed[*]}"
}

fail() {
  echo "test-servers: $*" >&2
  exit 1
}

# fetch makes sure that the launcher of a server exists.
fetch() {
  local source=${1%:*} name=${1#*:}
  [ ! -x "$(launcher "$1")" ] || return 0

  echo "test-servers: fetching $name ($source)" >&2
  case $source in
    [0-9]*) fetch_from_conda_forge "$source" "$name" ;;
    *) fetch_from_debian "$source" "$name" ;;
  esac
}

fetch_from_conda_forge() {
  local version=$1 name=$2 root=$cache/$1-$2
  command -v micromamba >/dev/null || fail "$name $version comes from conda-forge, which needs micromamba"

  rm -rf "$root"
  micromamba create -y -q -p "$root" -c conda-forge "$name-server=$version"
  ln -s "bin/$name-server" "$root/server"
}

mirror() { apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Origin: Debian' 'Label: Debian' | head -n 1; }

launcher() { echo "$cache/${1/:/-}/server"; }

# fetch_from_debian unpacks a suite's server, and writes a launcher that runs it with that suite's libraries.
fetch_from_debian() {
  local suite=$1 name=$2 root=$cache/$1-$2 packages
  command -v apt-get >/dev/null && [ -n "$(mirror)" ] ||
    fail "no Debian mirror is configured; to test another server, set LATCHKIT_REDIS_SERVER to its binary and run make test"

  rm -rf "$root"
  mkdir -p "$root"/apt/{lists,cache/archives}/partial "$root/debs" "$root/tree"
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(mirror) $suite main" >"$root/apt/sources.list"
  packages=$(suite_apt "$root" update >/dev/null && dependencies "$root" "$name-server")
  (cd "$root/debs" && suite_apt "$root" download $packages >/dev/null)
  local deb
  for deb in "$root"/debs/*.deb; do
    dpkg-deb --extract "$deb" "$root/tree"
  done
  rm -rf "$root/apt" "$root/debs"

  local loader libraries
  loader=$(find "$root/tree" -name 'ld-linux*.so.*' -print -quit)
  libraries=$(find "$root/tree" -type d -path '*/lib/*-linux-*' -prune -print | paste -sd:) # older suites have /lib beside /usr/lib
  cat >"$root/server.new" <<SERVER
#!/bin/sh
exec "$loader" --library-path "$libraries" "$root/tree/usr/bin/$name-server" "\$@"
SERVER
  chmod +x "$root/server.new"
  mv "$root/server.new" "$root/server"
}

# dependencies lists a package, its companion packages, and all libraries that they need.
dependencies() {
  suite_apt "$1" depends --recurse --no-recommends --no-suggests --no-conflicts --no-breaks --no-replaces --no-enhances "$2" |
    grep -E "^(lib[a-z0-9].*|lua-.*|${2%-server}-[a-z]+)\$" | sort -u
}

# suite_apt runs apt-get, or apt-cache for depends, on one suite and without the system's own state.
suite_apt() {
  local root=$1 tool=apt-get
  [ "$2" != depends ] || tool=apt-cache
  "$tool" -qq -o Dir::Etc::sourcelist="$root/apt/sources.list" -o Dir::Etc::sourceparts=- \
    -o Dir::State::lists="$root/apt/lists" -o Dir::Cache="$root/apt/cache" -o Dir::State::status=/dev/null \
    -o Acquire::Languages=none -o Acquire::IndexTargets::deb::DEP-11::DefaultEnabled=false -o APT::Sandbox::User=root "${@:2}"
}

main "$@"
