#!/usr/bin/env bash
# Prints the command that runs cargo-nextest. Installs the program below target first, if the machine has none.
set -euo pipefail
cd "$(dirname "$0")/../.."

built=target/nextest-tools/bin/cargo-nextest
if type -P cargo-nextest >/dev/null; then
  echo cargo nextest
elif [ ! -x "$built" ] && program=$(tests/tools/conda.sh cargo-nextest); then
  echo "${program#"$PWD"/} nextest"
else
  cargo install --quiet --locked --debug --root target/nextest-tools cargo-nextest@0.9.155 >&2
  echo "$built nextest"
fi
