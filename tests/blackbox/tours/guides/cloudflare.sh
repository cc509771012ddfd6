# shellcheck shell=bash
# This test shows only that the account can be added and granted its host. `dns/attributes.rs` runs the failover against a stand-in.
# shellcheck source=/dev/null
source "$ROOT/tests/blackbox/tours/guides/common.sh"

daemon
echo a-token >cf.token
