# shellcheck shell=bash
# The group, a web server at each site, and a Redis master in the east with a replica in the west.
# shellcheck source=/dev/null
source "$ROOT/tests/blackbox/tours/guides/common.sh"

addresses 10.{1,2}.0.20
redis 10.1.0.20
redis 10.2.0.20 'replicaof 10.1.0.20 6379'
two_sites
eventually prints master_link_status:up redis-cli -h 10.2.0.20 info replication
