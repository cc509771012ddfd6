#!/usr/bin/env bash
# Installs the packages of FOLDER/package.json below target, if they are missing. Of several calls at
# once, one installs and the others wait.
set -euo pipefail
cd "$(dirname "$0")/../.."

folder=${1:?usage: npm.sh FOLDER}
wanted=$folder/package.json
tools=target/${folder##*/}-tools
mkdir -p "$tools"
exec 9>"$tools.lock"
flock 9
if ! cmp -s "$wanted" "$tools/pinned"; then
  cp "$wanted" "$tools"
  npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$tools" >&2
  cp "$wanted" "$tools/pinned"
fi
