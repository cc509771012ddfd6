#!/usr/bin/env bash
# Installs what this repository needs beside Rust and a C compiler, if it is missing. `setup.sh build` installs
# the compiler's WebAssembly targets, `setup.sh test` also the servers that `make test` starts, and `setup.sh all` what the
# other suites need beside them. `setup.sh bench` installs the rivals that only the benchmark starts.
# `setup.sh release` installs what packs and tests a release.
# `setup.sh skipped` installs nothing: it names the tests that lack their server.
set -euo pipefail
cd "$(dirname "$0")/.."

targets() {
  local missing=() target libraries
  libraries="$(MAKEFLAGS= rustc --print sysroot)/lib/rustlib"
  for target in wasm32-wasip2 wasm32-unknown-unknown; do
    [ -d "$libraries/$target/lib" ] || missing+=("$target")
  done
  [ ${#missing[@]} -eq 0 ] && return
  if ! command -v rustup >/dev/null; then
    echo "Rust lacks the targets ${missing[*]}: install them as you installed Rust" >&2
    exit 1
  fi
  # Never a toolchain: that is the user's.
  rustup target add "${missing[@]}"
}

packages() {
  local missing=() package wanted=$1
  if ! command -v dpkg-query >/dev/null; then
    echo "not a Debian: tests fail that miss one of these packages' programs:" $wanted >&2
    return
  fi
  for package in $wanted; do
    [ "$(dpkg-query -W -f='${db:Status-Status}' "$package" 2>/dev/null)" = installed ] ||
      missing+=("$package")
  done
  [ ${#missing[@]} -eq 0 ] && return
  local as_root=()
  if [ "$(id -u)" -ne 0 ]; then
    if ! sudo -n true 2>/dev/null; then
      echo "the tests need Debian packages: sudo apt-get install ${missing[*]}" >&2
      exit 1
    fi
    as_root=(sudo -n)
  fi
  # RUNLEVEL=1 keeps Debian's servers from starting; the tests start their own.
  as_root+=(env RUNLEVEL=1 DEBIAN_FRONTEND=noninteractive)
  "${as_root[@]}" apt-get update -q
  "${as_root[@]}" apt-get install -qy --no-install-recommends "${missing[@]}"
}

# The harness looks in the same places, in this order.
has_kvrocks() {
  [ -n "${KVROCKS:-}" ] || type -P kvrocks >/dev/null || [ -x target/conda/kvrocks/bin/kvrocks ]
}

install_kvrocks() {
  if [ -n "${KVROCKS:-}" ]; then
    [ -f "$KVROCKS" ] && [ -x "$KVROCKS" ] && [[ $KVROCKS = /* ]] && return
    echo "KVROCKS=$KVROCKS is not the absolute path of a program" >&2
    exit 1
  fi
  type -P kvrocks >/dev/null || tests/tools/conda.sh kvrocks >/dev/null || [ -z "${PORTOLAN_TESTS_STRICT:-}" ] || skipped
}

# The Valkey from PyPI is built without TLS, and Debian's Redis is 7.0.
install_newer_servers() {
  local server
  for server in valkey-server redis-server; do
    tests/tools/conda.sh $server >/dev/null || [ -z "${PORTOLAN_TESTS_STRICT:-}" ]
  done
}

skipped() {
  { [ -x target/conda/valkey-server/bin/valkey-server ] && [ -x target/conda/redis-server/bin/redis-server ]; } ||
    echo "SKIPPED: the tests of TLS on Valkey, and those on Redis 8. They need micromamba, mamba or conda on PATH." >&2
  has_kvrocks && return
  cat >&2 <<'END'
SKIPPED, since there is no Kvrocks: the engine's suite, the cluster stories and the clusters' fault run on Kvrocks.
To run them, put `kvrocks` on PATH, or set KVROCKS=/path/to/kvrocks, or put micromamba, mamba or conda on PATH:
`make test` then installs conda-forge's build below target.
END
  [ -z "${PORTOLAN_TESTS_STRICT:-}" ]
}

case "${1:-}" in
  build) targets ;;
  test) targets; packages "$(cat tests/tools/debian-packages.txt)"; install_kvrocks; install_newer_servers ;;
  all) packages "$(cat tests/tools/debian-tools.txt)" ;;
  release) packages "binutils-aarch64-linux-gnu binutils-x86-64-linux-gnu busybox patchelf python3-venv qemu-user-static rpm umoci" ;;
  bench) packages "gdnsd haproxy iptables knot-module-geoip nginx-light valgrind"; install_newer_servers ;;
  skipped) skipped ;;
  *) echo "usage: $0 build|test|all|release|bench|skipped" >&2; exit 2 ;;
esac
