#!/usr/bin/env bash
# Installs the last commit from its git URL, in a home that has nothing, and prints the path of the program.
# Only the compiled crates of others are kept for the next run.
set -euo pipefail
cd "$(dirname "$0")/../.."

work=$(realpath -m "${CARGO_TARGET_DIR:-target}/install-test")
toolchain=$(rustc --print sysroot)
rm -rf "${work:?}/home"
mkdir -p "$work/home" "$work/target"
# Cargo would take the crates of an earlier commit for current.
find "$work/target" -path '*/build/portolan*/fingerprint/*' -delete

repository=file://$PWD
cd "$work/home"
HOME=$PWD CARGO_HOME=$PWD/.cargo CARGO_TARGET_DIR=$work/target PATH=$toolchain/bin:$PATH \
  cargo install --locked --git "$repository" portolan >&2
echo "$PWD/.cargo/bin/portolan"
