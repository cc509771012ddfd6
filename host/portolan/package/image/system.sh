#!/usr/bin/env bash
# Writes the C library and BusyBox of an architecture into a directory. They come from the package sources of this
# machine, which must be a Debian. It needs no root, and installs nothing.
set -euo pipefail

[ $# -eq 2 ] || { echo "usage: $0 amd64|arm64 DIRECTORY" >&2; exit 2; }
root=$(realpath -m "$2")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p lists/partial cache "$root/var/lib/dpkg/status.d"
touch status
apt=(apt-get -qq -o "APT::Architecture=$1" -o "APT::Architectures=$1" -o "APT::Sandbox::User=$(id -un)"
  -o "Dir::State::Lists=$work/lists" -o "Dir::State::Status=$work/status" -o "Dir::Cache=$work/cache")
"${apt[@]}" update
"${apt[@]}" download busybox libc6 libgcc-s1
for file in *.deb; do
  package=${file%%_*}
  dpkg-deb --extract "$file" files
  # Scanners for vulnerabilities look for versions here.
  dpkg-deb --field "$file" >"$root/var/lib/dpkg/status.d/$package"
  install -D -m 644 "/usr/share/doc/$package/copyright" "$root/usr/share/doc/$package/copyright"
done

install -D "$(find files -type f -path '*/bin/busybox')" "$root/bin/busybox"
libraries=$(find files -name libc.so.6 -printf %h)
install -D -t "$root/lib/${libraries##*/}" "$libraries"/lib{c,dl,gcc_s,m,pthread,resolv,rt,util}.so.?
loader=$(readelf --string-dump .interp "$root/bin/busybox" | grep -o '/lib.*')
install -D "$libraries/${loader##*/}" "$root$loader"
