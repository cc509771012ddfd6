# shellcheck shell=bash
# The group and the sites of "Two sites and a witness", and PostgreSQL under Patroni with one etcd at the witness.
# shellcheck source=/dev/null
source "$ROOT/tests/blackbox/tours/guides/common.sh"

python=$("$ROOT/tests/python.sh" "$ROOT/tests/servers/patroni")
releases=(/usr/lib/postgresql/*/bin)
PATH=${releases[-1]}:$PATH
echo password-of-the-guide >patroni.password
addresses 10.{1,2,3}.0.5

# patroni NAME ADDRESS [MORE CONFIGURATION]
patroni() {
  cat >"$1.yml" <<END
scope: shop
name: $1
watchdog: {mode: "off"}
etcd3: {host: "10.3.0.5:2379"}
restapi:
  listen: $2:8008
  connect_address: $2:8008
  authentication: {username: patroni, password: $(<patroni.password)}
${3:-}
postgresql:
  listen: $2:5432
  connect_address: $2:5432
  data_dir: $PWD/postgresql-$1
  pgpass: $PWD/$1.pgpass
  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
  pg_hba: [host all all all trust, host replication all all trust]
  basebackup: [no-sync, {checkpoint: fast}]
  parameters: {unix_socket_directories: "", dynamic_shared_memory_type: mmap, shared_buffers: 16MB}
END
  # PostgreSQL refuses to run as root.
  unshare --map-user=65534 --map-group=65534 --ipc "$python" -m patroni "$1.yml" &>"patroni-$1.log" &
}

etcd --listen-client-urls http://10.3.0.5:2379 --advertise-client-urls http://10.3.0.5:2379 &>etcd.log &
eventually curl -s 10.3.0.5:2379/health
# Only the east may create the database, so it becomes the primary.
patroni east 10.1.0.5 'bootstrap:
  dcs: {ttl: 20, loop_wait: 2, retry_timeout: 8}
  initdb: [no-sync, {locale: C}, {wal-segsize: "1"}]'
patroni west 10.2.0.5
two_sites

portolan group set --allow-network 10.0.0.0/8
portolan dns failover www.shop.test east=10.1.0.10 west=10.2.0.10 --check-tcp 80 --ttl 2
portolan site set east --member 1
portolan site set west --member 2
eventually prints streaming curl -s 10.2.0.5:8008/patroni
