#!/usr/bin/env bash
# Installs the missing prerequisites of the tests: redis-server, and a C compiler for the race
# detector. On Debian it also installs two optional ones: libfaketime, to change a server's clock,
# and promtool, to test the alert rules. The tests start their own servers, so no service is left
# running.
set -euo pipefail

main() {
  if have "${LATCHKIT_REDIS_SERVER:-redis-server}" && have_cc && have_optional; then
    return
  fi
  case "$(uname -s)" in
    Linux) install_on_debian ;;
    Darwin) install_on_mac ;;
    *) explain_and_fail ;;
  esac
  have "${LATCHKIT_REDIS_SERVER:-redis-server}" || explain_and_fail
}

have() { command -v "$1" >/dev/null 2>&1; }

have_cc() { have "${CC:-cc}" || have gcc || have clang; }

have_optional() { [ "$(uname -s)" != Linux ] || { have_faketime && have promtool; }; }

have_faketime() {
  compgen -G '/usr/lib*/faketime/libfaketime.so.1' >/dev/null ||
    compgen -G '/usr/lib/*/faketime/libfaketime.so.1' >/dev/null ||
    compgen -G '/usr/local/lib/faketime/libfaketime.so.1' >/dev/null
}

install_on_debian() {
  local required=() optional=()
  have "${LATCHKIT_REDIS_SERVER:-redis-server}" || required+=(redis-server)
  have_cc || required+=(gcc libc6-dev)
  have_faketime || optional+=(libfaketime)
  have promtool || optional+=(prometheus)

  if [ "${#required[@]}" != 0 ]; then
    have apt-get || explain_and_fail
    apt_install "${required[@]}"
  fi

  # Optional packages cause neither a password prompt nor a failure.
  if [ "${#optional[@]}" != 0 ]; then
    { have apt-get && as_root_silently true && apt_install "${optional[@]}"; } || true
    have_optional || echo "install-redis: some tests will be skipped without: ${optional[*]}" >&2
  fi
}

# apt_install installs packages and keeps Debian from starting their services, now and at the next boot.
apt_install() {
  local policy=/usr/sbin/policy-rc.d service
  echo "install-redis: installing $*" >&2
  as_root apt-get update -qq
  if [ ! -e "$policy" ]; then
    as_root sh -c "printf '#!/bin/sh\nexit 101\n' >$policy && chmod 755 $policy"
    trap "as_root rm -f $policy" EXIT
  fi
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >/dev/null
  for service in redis-server prometheus; do
    case " $* " in
      *" $service "*) have systemctl && as_root systemctl disable --now "$service" >/dev/null 2>&1 || true ;;
    esac
  done
}

as_root() {
  if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi
}

as_root_silently() {
  if [ "$(id -u)" = 0 ]; then "$@"; else have sudo && sudo -n "$@" 2>/dev/null; fi
}

# Homebrew does not start the service.
install_on_mac() {
  have brew || explain_and_fail
  have "${LATCHKIT_REDIS_SERVER:-redis-server}" || brew install redis
}

explain_and_fail() {
  cat >&2 <<'TXT'
install-redis: cannot install Redis on this system.
Please install redis-server 7.0 or newer (on macOS with Homebrew: brew install redis) and a C compiler, or set
LATCHKIT_REDIS_SERVER to the path of a redis-server or valkey-server. `make quick` works without Redis and skips
the tests that need it.
TXT
  exit 1
}

main
