#!/usr/bin/env bash
# Builds the program of a commit from git, unless that was done before, and prints its path:
#
#   tests/last-release.sh COMMIT
#
# The build has a target directory of its own, so the checkout's stays as it is. It begins with a copy of what the
# checkout has compiled of other people's crates.
set -euo pipefail
cd "$(dirname "$0")/.."

commit=$(git rev-parse --verify --quiet "$1^{commit}") ||
  { echo "this clone has no commit $1: fetch it, or name a program with OLD=FILE" >&2; exit 1; }
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
release=$target/releases/$commit

if [ ! -x "$release/portolan" ]; then
  work=$release/work
  rm -rf "$work"
  trap 'rm -rf "$work"' EXIT
  mkdir -p "$work/source" "$work/target/debug"/{.fingerprint,build,deps}

  # Cargo compares times. With those of the commit, it would take today's build of a crate for the release's.
  git archive "$commit" | tar --extract --touch --directory "$work/source"
  # The Raft library depends on this one, and need not be compiled again if it is the same.
  if git diff --quiet "$commit" -- host/histogram; then
    cp -a host/histogram/. "$work/source/host/histogram"
  fi

  # Copies and not links, because cargo overwrites some files in place. Programs have no dot in their names.
  for part in .fingerprint build deps; do
    [ -d "$target/debug/$part" ] || continue
    pattern='*'
    [ "$part" != deps ] || pattern='*.*'
    find "$target/debug/$part" -mindepth 1 -maxdepth 1 -name "$pattern" ! -name '*portolan*' ! -name '*.o' \
      -exec cp -a --reflink=auto --target-directory "$work/target/debug/$part" {} +
  done

  # With a test, as in `make daemon`: otherwise dependencies get other features than those that were copied.
  (cd "$work/source" && CARGO_INCREMENTAL=0 \
    cargo build --locked --workspace --target-dir "$work/target" --bin portolan --test command >&2)
  mv "$work/target/debug/portolan" "$release/portolan"
fi
echo "$release/portolan"
