#!/usr/bin/env bash
# Runs the pytest suite in tests/FOLDER, within a command such as `unshare` if one is given.
set -euo pipefail
cd "$(dirname "$0")/.."

folder=tests/${1:?usage: suite.sh FOLDER [COMMAND...]}
suite=("${@:2}" "$(tests/python.sh tests/python)" -m pytest "$folder")

"${suite[@]}" && exit
# The gate gives a second attempt, for the reason in .config/nextest.toml.
[ "${NEXTEST_PROFILE:-}" = ci ]
"${suite[@]}"
echo "FLAKY: $folder has passed only at the second attempt"
