#!/usr/bin/env bash
# Makes the other modules of this repository require the root module at a commit of main.
#
#   require-root.sh [COMMIT]      default: main
#
# The version is the commit's release tag, or else its pseudo-version. Users download that version
# with a nested module, because its replace directive applies only inside this repository.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
export GOWORK=off

root=github.com/latchkit/latchkit

fail() {
  echo "require-root: $*" >&2
  exit 1
}

# version_of prints the module version of a commit: https://go.dev/ref/mod#pseudo-versions
version_of() {
  local commit=$1 tag suffix
  suffix=$(TZ=UTC git show -s --date=format-local:%Y%m%d%H%M%S --format=%cd "$commit")-${commit:0:12}
  tag=$(git tag --merged "$commit" --sort=-version:refname | grep -E '^v[01]\.[0-9]+\.[0-9]+$' | sed -n 1p || true)

  if [ -z "$tag" ]; then
    echo "v0.0.0-$suffix"
  elif [ "$(git rev-parse "$tag^{commit}")" = "$commit" ]; then
    echo "$tag"
  else
    echo "${tag%.*}.$((${tag##*.} + 1))-0.$suffix"
  fi
}

revision=${1:-main}
commit=$(git rev-parse --quiet --verify "$revision^{commit}") || fail "$revision is not a commit"
git merge-base --is-ancestor "$commit" main || fail "$revision is not on main, so users could not download it"
version=$(version_of "$commit")

modules=$(git ls-files '*/go.mod' | xargs grep -lE "^(require)?[[:space:]]*$root v" | xargs -n 1 dirname)

# All requirements change before any module is tidied, because the modules require each other.
for dir in $modules; do
  (cd "$dir" && go mod edit -require "$root@$version")
done
for dir in $modules; do
  (cd "$dir" && go mod tidy)
  echo "$dir requires $root $version"
done
