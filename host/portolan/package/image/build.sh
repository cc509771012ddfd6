#!/usr/bin/env bash
# Writes the container image of a tree that ../build.sh has staged. It needs no registry, no engine and no root: the
# SYSTEM is what system.sh has written, and the certificate authorities are those of this Debian machine.
set -euo pipefail
umask 022

[ $# -eq 5 ] || { echo "usage: $0 TREE SYSTEM amd64|arm64 VERSION ARCHIVE" >&2; exit 2; }
tree=$1 system=$2 architecture=$3 version=$4 archive=$5
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root
layout=$work/layout
user=65532
volumes=(var/lib/portolan var/lib/portolan-shared var/backups/portolan)
created=$(date --utc --date "@$SOURCE_DATE_EPOCH" +%FT%TZ)
pack=(tar --sort=name --numeric-owner "--mtime=@$SOURCE_DATE_EPOCH")

# Adds the license of a package, and its version where scanners for vulnerabilities look for it.
credit() {
  install -D -m 644 "/usr/share/doc/$1/copyright" "$root/usr/share/doc/$1/copyright"
  dpkg-query --status "$1" >"$root/var/lib/dpkg/status.d/$1"
}

add_system() {
  local file
  cp -a "$system" "$root"
  mkdir -p "$root"/{bin,dev,etc,proc,sys,tmp,usr/share,var/lib/dpkg/status.d}
  chmod 1777 "$root/tmp"
  for file in $(busybox --list); do
    [ "$file" = busybox ] || ln -s busybox "$root/bin/$file"
  done
  # Not this machine's bundle, which may include authorities of its owner.
  mkdir -p "$root/etc/ssl/certs"
  awk 1 /usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
  credit ca-certificates
  cp -r /usr/share/common-licenses "$root/usr/share"
  cp -L /etc/os-release "$root/etc"
  echo "hosts: files dns" >"$root/etc/nsswitch.conf"
  echo "portolan:x:$user:$user::/var/lib/portolan:/bin/sh" >"$root/etc/passwd"
  echo "portolan:x:$user:" >"$root/etc/group"
}

add_portolan() {
  install -D -t "$root/usr/bin" "$tree/usr/bin/portolan" "$here/start-member"
  cp -r "$tree/usr/share/portolan" "$root/usr/share"
  install -D -m 644 -t "$root/usr/share/doc/portolan" "$tree/usr/share/doc/portolan/LICENSE"
  mkdir -p "$root/var/backups" "${volumes[@]/#/$work/volumes/}"
}

add_system
add_portolan
"${pack[@]}" --create --file "$work/layer.tar" --owner=0 --group=0 --directory "$root" .
# A new volume of Docker or Podman gets the owner of the directory at which it is mounted.
"${pack[@]}" --append --file "$work/layer.tar" --owner=$user --group=$user --directory "$work/volumes" "${volumes[@]/#/./}"

image=$layout:$version
umoci init --layout "$layout"
umoci new --image "$image"
umoci raw add-layer --image "$image" --history.created "$created" "$work/layer.tar"
# The daemon creates the data directory below the volume itself, with the mode 0700.
umoci config --image "$image" --no-history --created "$created" --architecture "$architecture" \
  --config.user $user:$user --config.entrypoint /usr/bin/portolan --config.cmd serve \
  --config.env PATH=/usr/bin:/bin \
  --config.env PORTOLAN_DATA=/var/lib/portolan/data --config.env PORTOLAN_PLUGINS=/usr/share/portolan/plugins \
  --config.volume /var/lib/portolan --config.exposedports 8420/tcp \
  --config.label org.opencontainers.image.title=Portolan --config.label "org.opencontainers.image.version=$version" \
  --config.label org.opencontainers.image.licenses=Apache-2.0
umoci gc --layout "$layout"
python3 "$here/name.py" "$layout" "localhost/portolan:$version"
"${pack[@]}" --create --file "$archive" --owner=0 --group=0 --mode=u=rwX,go=rX --directory "$layout" \
  blobs index.json manifest.json oci-layout
