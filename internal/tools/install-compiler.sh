#!/usr/bin/env bash
# Installs a C compiler if the one that Go would use is missing.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/packages.sh"

compiler=$(go env CC)
compiler=${compiler%% *} # CC may have arguments, as in "ccache gcc"

if ! have "$compiler" && have apt-get; then
  apt_install gcc libc6-dev
fi

if ! have "$compiler"; then
  cat >&2 <<TXT
install-compiler: cannot install the C compiler $compiler on this system.
Please install it (on macOS: xcode-select --install), or set CC to another one. make test and make quick need none.
TXT
  exit 1
fi
