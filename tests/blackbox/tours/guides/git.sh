# shellcheck shell=bash
# A group with a service and a replica set, and an empty group on port 8430.
# shellcheck source=/dev/null
source "$ROOT/tests/blackbox/tours/guides/common.sh"

addresses 10.0.1.{1,2}
redis 10.0.1.1
redis 10.0.1.2 'replicaof 10.0.1.1 6379'
portolan serve --data new --listen 127.0.0.1:8430 &>new.log &
daemon
portolan dns provider set own --plugin local --zone example.com
portolan site set web1 --ipv4 192.0.2.1 --line default
portolan dns service set www --zone example.com --record www
eventually prints master_link_status:up redis-cli -h 10.0.1.2 info replication
portolan cluster import shop/cache --nodes 10.0.1.1:6379
eventually portolan status --server 127.0.0.1:8430
