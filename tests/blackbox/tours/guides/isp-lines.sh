# shellcheck shell=bash
# The daemon and the web servers of the quick start.
# shellcheck source=/dev/null
source "$ROOT/tests/blackbox/tours/guides/common.sh"

daemon
web web2 127.0.0.3 8080
web web1 127.0.0.2 8080
export WEB1=$!
