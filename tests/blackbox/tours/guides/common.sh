# shellcheck shell=bash
# What the scripts of the guides share. They run in the bash of a machine without a network, so every address is on `lo`
# and every server ends with that bash. Each function returns when its server is ready.

# Repeats a command until it succeeds. Gives up after a minute, with what the last attempt has printed.
eventually() {
  local end=$((SECONDS + 60))
  until "$@" &>eventually.log </dev/null; do
    if ((SECONDS > end)); then
      echo "$FAILED $*"
      cat eventually.log
      return 1
    fi
    sleep 0.1
  done
}

# prints TEXT COMMAND...: whether the output of the command contains the text.
prints() {
  "${@:2}" | grep -F "$1"
}

addresses() {
  local address
  for address; do ip address add "$address" dev lo; done
}

# The daemon of the quick start.
daemon() {
  portolan serve --dns-listen 127.0.0.1:8453 &>portolan.log &
  eventually portolan status
}

# web NAME ADDRESS PORT: its process id is in `$!` afterwards.
web() {
  mkdir -p "$1"
  python3 -m http.server "$3" --bind "$2" --directory "$1" &>/dev/null &
  eventually curl -s "$2:$3"
}

# redis ADDRESS [LINE...]: a Redis on port 6379, with these lines in a configuration file that it can rewrite.
redis() {
  local home=$PWD/redis-$1
  mkdir "$home"
  printf '%s\n' "bind $1" "bind-source-addr $1" "dir $home" 'protected-mode no' 'appendonly yes' \
    'repl-diskless-sync-delay 0' "${@:2}" >"$home/redis.conf"
  redis-server "$home/redis.conf" &>"$home.log" &
  eventually redis-cli -h "$1" ping
}

# A PowerDNS at 192.0.2.53 with the zone example.com. The key of its API is in powerdns.key.
powerdns() {
  local key=key-of-the-guides
  addresses 192.0.2.53
  echo $key >powerdns.key
  sqlite3 zones.sqlite3 </usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql >/dev/null
  PATH=$PATH:/usr/sbin pdns_server --no-config --launch=gsqlite3 --gsqlite3-database="$PWD/zones.sqlite3" \
    --gsqlite3-pragma-synchronous=0 --socket-dir="$PWD" --local-address=192.0.2.53 --disable-syslog --security-poll-suffix= \
    --cache-ttl=0 --query-cache-ttl=0 --negquery-cache-ttl=0 --zone-cache-refresh-interval=0 \
    --api --api-key=$key --webserver --webserver-address=192.0.2.53 --webserver-allow-from=0.0.0.0/0 &>powerdns.log &
  eventually curl -s -H "X-API-Key: $key" 192.0.2.53:8081/api/v1/servers/localhost/zones \
    -d '{"name": "example.com.", "kind": "Native", "nameservers": ["ns1.example.com."]}'
}

# member NUMBER [FLAG...]: a member of `two_sites`.
member() {
  portolan serve --data "member-$1" --listen "10.$1.0.1:8420" --dns-listen "10.$1.0.1:53" "${@:2}" &>"member-$1.log" &
  eventually prints " $1 voter" portolan status
}

# The group of "Two sites and a witness", with TLS and tokens, and the web servers of both sites.
two_sites() {
  addresses 10.{1,2,3}.0.1 10.{1,2}.0.10
  eval "$(portolan init --data member-1 --listen 10.1.0.1:8420 2>init.log)"
  member 1
  member 2 --join "$(portolan member invite 2>>init.log)"
  member 3 --join "$(portolan member invite 2>>init.log)"
  web east 10.1.0.10 80
  web west 10.2.0.10 80
}
