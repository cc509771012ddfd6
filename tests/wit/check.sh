#!/usr/bin/env bash
# Has the tools of four languages read every package in wit/. They are installed below target if they are missing.
set -euo pipefail
cd "$(dirname "$0")/../.."

tools=$PWD/target/tools
# The two share most of their dependencies, and are not optimised: they have little to do.
crate() {
  [ -x "$tools/bin/$1" ] || CARGO_PROFILE_DEV_DEBUG=false \
    cargo install --quiet --debug --root "$tools" --target-dir "$tools/build" --no-default-features "${@:2}"
}
crate wit-bindgen --features c wit-bindgen-cli@0.63.0
crate wasm-tools --features component wasm-tools@1.262.0
cp tests/wit/package.json "$tools"
[ -x "$tools/node_modules/.bin/jco" ] || npm install --silent --no-audit --no-fund --prefix "$tools"
python=$(tests/python.sh tests/wit)
PATH=$tools/bin:$tools/node_modules/.bin:${python%/*}:$PATH

out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
for package in wit/*/; do
  wasm-tools component wit "$package" --wasm --output "$out/package.wasm"
  for world in $(sed -n 's/^world \([a-z-]*\) .*/\1/p' "$package"*.wit); do
    wit-bindgen c "$package" --world "$world" --out-dir "$out/$package/c"
    cc -fsyntax-only -w "$out/$package"/c/*.c
    componentize-py -d "$package" -w "$world" bindings "$out/$package/python"
    "$python" -m compileall -q "$out/$package/python/wit_world"
    jco guest-types "$package" --world-name "$world" --out-dir "$out/$package/js" --quiet
  done
  echo "$package is valid"
done
