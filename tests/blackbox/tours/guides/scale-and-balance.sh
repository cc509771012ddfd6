# shellcheck shell=bash
# A daemon. The guide starts the servers itself.
# shellcheck source=/dev/null
source "$ROOT/tests/blackbox/tours/guides/common.sh"

daemon
