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
unversioned=v0.0.0-00010101000000-000000000000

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

# replace_siblings points a module at the directories of the other modules that it imports. The
# workspace hides missing directives, but go mod tidy would look for such a module in a proxy, and
# take the latest version of its framework.
replace_siblings() {
  local dir=$1 sibling up
  up=$(sed -E 's|[^/]+|..|g' <<<"$dir")

  for sibling in $modules; do
    if [ "$sibling" != "$dir" ] && git grep -qE "^(import)?[[:space:]]*([[:alnum:]_.]+ )?\"$root/$sibling[\"/]" -- "$dir/*.go"; then
      (cd "$dir" && go mod edit -require "$root/$sibling@$unversioned" -replace "$root/$sibling=$up/$sibling")
    fi
  done
}

revision=${1:-main}
commit=$(git rev-parse --quiet --verify "$revision^{commit}") || fail "$revision is not a commit"
git merge-base --is-ancestor "$commit" main || fail "$revision is not on main, so users could not download it"
version=$(version_of "$commit")

modules=$(git ls-files '*/go.mod' | xargs grep -lE "^(require)?[[:space:]]*$root v" | xargs -n 1 dirname)

# All requirements change before any module is tidied, because the modules require each other.
for dir in $modules; do
  (cd "$dir" && go mod edit -require "$root@$version")
  replace_siblings "$dir"
done
for dir in $modules; do
  (cd "$dir" && go mod tidy)
  echo "$dir requires $root $version"
done
