#!/usr/bin/env bash
# Builds the program for each architecture, and packs all files of a release into target/release-files. Zig links the
# programs against glibc 2.17, whatever this machine has.
set -euo pipefail
cd "$(dirname "$0")/../../.."

[ $# -ge 1 ] || { echo "usage: $0 x86_64|aarch64..." >&2; exit 2; }
here=host/portolan/package
python=$(tests/python.sh $here)
built=target/release-parts
rm -rf $built target/release-files
for architecture in "$@"; do
  target=$architecture-unknown-linux-gnu
  [ -d "$(rustc --print target-libdir --target "$target")" ] || rustup target add "$target"
  PATH=$(dirname "$python"):$PATH \
    cargo zigbuild --locked --profile packaged --package portolan --target "$target.2.17"
  PORTOLAN=target/$target/packaged/portolan $here/build.sh "$built/$architecture" all lexicon
done
$here/merge.sh target/release-files $built/*
