#!/usr/bin/env bash
# Runs the pytest suite in tests/FOLDER, within a command such as `unshare` if one is given.
set -euo pipefail
cd "$(dirname "$0")/.."

folder=tests/${1:?usage: suite.sh FOLDER [COMMAND...]}
python=$(tests/python.sh tests/python)
exec "${@:2}" "$python" -m pytest "$folder"
