#!/usr/bin/env bash
# Installs the generators of clients below target, if they are missing. Prints the directories of their programs, as
# for PATH.
set -euo pipefail
cd "$(dirname "$0")/../../.."

for program in java npm; do
  command -v "$program" >/dev/null || { echo "the generators of clients need $program" >&2; exit 1; }
done
python=$(tests/python.sh tests/interfaces/clients)

tests/tools/npm.sh tests/interfaces/clients
tools=$PWD/target/clients-tools
echo "$tools/node_modules/.bin:${python%/*}"
