#!/usr/bin/env bash
# Builds the plugins in Go into target/go-plugins, with conda-forge's Go or else the one on PATH. Without either, their
# tests skip themselves, except in the gate.
set -euo pipefail
cd "$(dirname "$0")/../.."

if ! GO=$(tests/tools/conda.sh go || type -P go); then
  echo "SKIPPED, since there is no Go: the tests of the provider westcn" >&2
  [ -z "${PORTOLAN_TESTS_STRICT:-}" ]
  exit
fi
GO=$GO MAKEFLAGS='' target/debug/portolan plugin build plugins/westcn
mkdir -p target/go-plugins
cp -u plugins/westcn/plugin.wasm target/go-plugins/westcn.wasm
PORTOLAN_SANDBOX_CACHE_DIR=target/debug/compiled-plugins target/debug/portolan plugin compile target/go-plugins
