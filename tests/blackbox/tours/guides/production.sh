# shellcheck shell=bash
# The addresses of the three machines. `three_machines.rs` runs a group on machines that are really apart.
# shellcheck source=/dev/null
source "$ROOT/tests/blackbox/tours/guides/common.sh"

addresses 10.0.0.{1,2,3}
