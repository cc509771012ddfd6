#!/usr/bin/env bash
# Has the tools of four languages read every package in wit/. They are installed below target if they are missing.
set -euo pipefail
cd "$(dirname "$0")/../../.."

tools=$PWD/target/tools
reader=(--manifest-path tests/plugins/wit/Cargo.toml)
cargo fmt --check "${reader[@]}"
RUSTC_WORKSPACE_WRAPPER=$PWD/.cargo/clippy.sh CARGO_BUILD_WARNINGS=deny \
  cargo build --quiet --locked "${reader[@]}" --target-dir "$tools"
tests/tools/npm.sh tests/plugins/wit
python=$(tests/python.sh tests/plugins/wit)
PATH=$tools/debug:$PWD/target/wit-tools/node_modules/.bin:${python%/*}:$PATH

out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
for package in wit/*/; do
  read-wit "$package" "$out/$package/c"
  for world in $(sed -n 's/^world \([a-z-]*\) .*/\1/p' "$package"*.wit); do
    cc -fsyntax-only -w "$out/$package"/c/*.c
    componentize-py -d "$package" -w "$world" bindings "$out/$package/python"
    "$python" -m compileall -q "$out/$package/python/wit_world"
    jco guest-types "$package" --world-name "$world" --out-dir "$out/$package/js" --quiet
  done
  echo "$package is valid"
done
