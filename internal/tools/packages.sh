# Functions that the install scripts share. They read this file with the . command.

have() { command -v "$1" >/dev/null 2>&1; }

as_root() {
  if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi
}

# apt_install installs packages and keeps Debian from starting their services, now and at the next boot.
apt_install() {
  local policy=/usr/sbin/policy-rc.d name
  echo "installing $*" >&2

  as_root apt-get update -qq
  if [ ! -e "$policy" ]; then
    as_root sh -c "printf '#!/bin/sh\nexit 101\n' >$policy && chmod 755 $policy"
    trap "as_root rm -f $policy" EXIT
  fi
  as_root env DEBIAN_FRONTEND=noninteractive \
    apt-get install -y -qq --no-install-recommends -o DPkg::Lock::Timeout=300 "$@" >/dev/null

  if have systemctl; then
    for name in "$@"; do
      as_root systemctl disable --now "$name" >/dev/null 2>&1 || true # not every package has a service
    done
  fi
}
