# shellcheck shell=bash
# A master and two replicas with a password, and a Sentinel that monitors them.
# shellcheck source=/dev/null
source "$ROOT/tests/blackbox/tours/guides/common.sh"

password='password-of-the-guide'
echo $password >redis.password
addresses 10.0.1.{1,2,3}
redis 10.0.1.1 "requirepass $password" "masterauth $password"
for replica in 10.0.1.{2,3}; do
  redis "$replica" "requirepass $password" "masterauth $password" 'replicaof 10.0.1.1 6379'
  eventually prints master_link_status:up redis-cli -h "$replica" -a $password info replication
done

printf '%s\n' 'bind 10.0.1.1' 'sentinel monitor mymaster 10.0.1.1 6379 1' "sentinel auth-pass mymaster $password" >sentinel.conf
redis-server sentinel.conf --sentinel &>sentinel.log &
eventually prints slaves=2 redis-cli -h 10.0.1.1 -p 26379 info sentinel
