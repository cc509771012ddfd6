#!/bin/sh
# Writes the files of the Secret `portolan` into a directory: a certificate for the API that is valid for a year, its
# authority, and an administrator's token. A token that is already there stays.
set -eu
umask 077

directory=${1:?usage: secret.sh DIRECTORY [NAMESPACE]}
namespace=${2:-portolan}
names="DNS:*.portolan-members.$namespace.svc,DNS:portolan.$namespace.svc,DNS:localhost,IP:127.0.0.1"

certificate() {
  openssl req -x509 -days 365 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc "$@"
}

mkdir -p "$directory"
cd "$directory"
# The authority signs this one certificate, so nobody needs its key afterwards.
authority_key=$(mktemp)
trap 'rm -f "$authority_key"' EXIT
certificate -subj "/CN=Portolan API authority" -keyout "$authority_key" -out ca.crt \
  -addext keyUsage=critical,keyCertSign
certificate -subj /CN=portolan -keyout tls.key -out tls.crt -CA ca.crt -CAkey "$authority_key" \
  -addext basicConstraints=critical,CA:FALSE -addext extendedKeyUsage=serverAuth -addext "subjectAltName=$names"
[ -s admin-token ] || openssl rand -hex 32 >admin-token
