# shellcheck shell=bash
# There is no account at Alibaba Cloud, and nothing here stands in for the service. So this test shows only that the account
# can be added, that the denial names the grant, and that the grant is accepted. The commands that need the service are in
# `console` blocks of the guide, and no test runs them.
# shellcheck source=/dev/null
source "$ROOT/tests/blackbox/tours/guides/common.sh"

daemon
echo an-id >ali.id
echo a-secret >ali.secret
