#!/usr/bin/env bash
# Runs the pytest suite in FOLDER, within a command such as `unshare` if one is given.
set -euo pipefail
cd "$(dirname "$0")/../.."

folder=${1:?usage: suite.sh FOLDER [COMMAND...]}
python=$(tests/python.sh tests/support/python)
# The packages are installed without compiled files. The first suite writes those that the others need, too.
unset PYTHONDONTWRITEBYTECODE
exec "${@:2}" "$python" -m pytest "$folder"
