#!/usr/bin/env bash
# Builds the program of a commit from git, unless that was done before, and prints its path:
#
#   tests/tools/last-release.sh COMMIT
#
# Other people's crates come from the build cache, as far as their versions are the same.
set -euo pipefail
cd "$(dirname "$0")/../.."

commit=$(git rev-parse --verify --quiet "$1^{commit}") ||
  { echo "this clone has no commit $1: fetch it, or name a program with OLD=FILE" >&2; exit 1; }
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
release=$target/releases/$commit

if [ ! -x "$release/portolan" ]; then
  work=$release/work
  rm -rf "$work"
  trap 'rm -rf "$work"' EXIT
  mkdir -p "$work/source"
  git archive "$commit" | tar --extract --touch --directory "$work/source"
  # A path of its own keeps the release's crates apart from the checkout's: see .cargo/config.toml.
  cp .cargo/rustc.sh "$work"
  # The release installs the compiler's targets for itself, since it may need others than the checkout.
  (cd "$work/source" && make targets >&2 && CARGO_INCREMENTAL=0 RUSTC_WORKSPACE_WRAPPER=$work/rustc.sh \
    cargo build --locked --workspace --target-dir "$work/target" --bin portolan >&2)
  mv "$work/target/debug/portolan" "$release/portolan"
fi
echo "$release/portolan"
