#!/usr/bin/env bash
# Merges what build.sh has written for several architectures into one new directory, with one SHA256SUMS. Each of the
# given directories is named after its architecture.
set -euo pipefail

[ $# -ge 2 ] || { echo "usage: $0 NEW-DIRECTORY DIRECTORY..." >&2; exit 2; }
output=$1
mkdir "$output"
for directory in "${@:2}"; do
  (cd "$directory" && sha256sum --check --quiet SHA256SUMS)
  while read -r _ file; do
    # Each architecture has an SBOM of its own. GitHub would replace a tilde, and so break the list of checksums.
    name=${file/%.cdx.json/-$(basename "$directory").cdx.json}
    name=${name//\~/.}
    if [ -e "$output/$name" ]; then
      cmp "$directory/$file" "$output/$name" >&2
    else
      cp "$directory/$file" "$output/$name"
    fi
  done <"$directory/SHA256SUMS"
done
cd "$output"
files=(*)
sha256sum "${files[@]}" >SHA256SUMS
