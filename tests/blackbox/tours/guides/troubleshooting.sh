# shellcheck shell=bash
# A service with two faults: the provider lacks its grant, and no web server runs at the second site.
# shellcheck source=/dev/null
source "$ROOT/tests/blackbox/tours/guides/common.sh"

powerdns
addresses 192.0.2.1 192.0.2.2
web web1 192.0.2.1 80
daemon
portolan dns provider set pdns --plugin powerdns --zone example.com --setting url=http://192.0.2.53:8081 \
  --credential-file api-key=powerdns.key --verify-server 192.0.2.53
portolan site set web1 --ipv4 192.0.2.1 --line default
portolan site set web2 --ipv4 192.0.2.2
portolan dns service set www --zone example.com --record www --check-tcp 80
