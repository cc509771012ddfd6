#!/usr/bin/env bash
# Packs a daemon that is already built in the given formats, and adds an SBOM and checksums. The formats are deb, rpm,
# tar (the program alone), image (an OCI archive), chart (for Helm) and compose. `all` stands for all of them. The
# format lexicon adds the plugin of that name.
#
#   PORTOLAN               the daemon; one for another architecture needs qemu-user-static [target/packaged/portolan]
#   PORTOLAN_PLUGIN_FILES  a directory of plugins to pack beside those that the daemon includes [none]
#   PACKAGE_REVISION       the number behind the version [1]
#   PACKAGE_MAINTAINER     NAME <ADDRESS> [a placeholder]
#   PACKAGE_COMPRESSION    xz, or none for tests, which also makes gzip fast [xz]
#   SOURCE_DATE_EPOCH      the time of all files [that of the last commit]
set -euo pipefail
umask 022

fail() {
  echo "$*" >&2
  exit 2
}

[ $# -ge 2 ] || fail "usage: $0 DIRECTORY all|deb|rpm|tar|image|chart|compose|lexicon..."
here=$(cd "$(dirname "$0")" && pwd)
root=$(realpath "$here/../../..")
output=$(realpath -m "$1")
formats=("${@:2}")
[ "$2" != all ] || formats=(deb rpm tar image chart compose "${@:3}")
daemon=${PORTOLAN:-$root/target/packaged/portolan}
revision=${PACKAGE_REVISION:-1}
compression=${PACKAGE_COMPRESSION:-xz}
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$root" log -1 --format=%ct 2>/dev/null || date +%s)}

[ -x "$daemon" ] || fail "there is no daemon at $daemon: run 'make package', or set PORTOLAN"
for format in "${formats[@]}"; do
  case $format in
    deb) command -v dpkg-deb >/dev/null || fail "a .deb needs the package dpkg" ;;
    rpm) command -v rpmbuild >/dev/null || fail "an .rpm needs rpmbuild: the package rpm, or rpm-build on Fedora" ;;
    image)
      for tool in umoci busybox dpkg-query; do
        command -v $tool >/dev/null || fail "an image needs $tool: build it on Debian, with the packages umoci and busybox"
      done
      ;;
    tar | chart | compose | lexicon) ;;
    *) fail "there is no format $format, only deb, rpm, tar, image, chart, compose and lexicon" ;;
  esac
done
case $compression in
  xz) rpm_payload=w6.xzdio gzip_level=9 ;;
  none) rpm_payload=w.ufdio gzip_level=1 ;;
  *) fail "PACKAGE_COMPRESSION is xz or none, not $compression" ;;
esac

case $(readelf --file-header "$daemon") in
  *X86-64*) machine=x86_64 architecture=amd64 ;;
  *AArch64*) machine=aarch64 architecture=arm64 ;;
  *) fail "$daemon is neither for x86-64 nor for arm64" ;;
esac
platform=linux-$machine
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tree=$work/tree
run=("$daemon") strip=strip
if [ $machine != "$(uname -m)" ]; then
  "$here/image/system.sh" $architecture "$work/system"
  run=("qemu-$machine-static" -L "$work/system" "$daemon") strip=$machine-linux-gnu-strip
fi
release=$("${run[@]}" --version | cut -d' ' -f2)
# With a tilde, both package managers sort a pre-release before its release.
version=$(tr - '~' <<<"$release")

# Writes its input to a file of the tree.
put() {
  mkdir -p "$(dirname "$tree/$1")"
  cat >"$tree/$1"
}

stage() {
  local share=$tree/usr/share
  install -d "$tree/usr/bin" "$share/man/man1" "$share/doc/portolan"
  "$strip" -o "$tree/usr/bin/portolan" "$daemon"
  install -d "$share/portolan/plugins"
  [ -z "${PORTOLAN_PLUGIN_FILES:-}" ] || install -m 644 -t "$share/portolan/plugins" "$PORTOLAN_PLUGIN_FILES"/*.wasm
  install -D -m 644 -t "$tree/etc/portolan" "$here/portolan.toml" "$root/examples/lines.txt"
  put usr/lib/systemd/system/portolan.service <"$here/portolan.service"
  put usr/lib/sysusers.d/portolan.conf <"$here/sysusers.conf"
  put usr/lib/tmpfiles.d/portolan.conf <"$here/tmpfiles.conf"

  "${run[@]}" completion bash | put usr/share/bash-completion/completions/portolan
  "${run[@]}" completion fish | put usr/share/fish/vendor_completions.d/portolan.fish
  "${run[@]}" completion zsh | put usr/share/zsh/site-functions/_portolan
  "${run[@]}" man "$share/man/man1" >/dev/null
  gzip -9n "$share"/man/man1/*.1

  cp -r --no-preserve=mode "$root/examples/monitoring" "$share/portolan"
  cp -r --no-preserve=mode "$root"/{README.md,CHANGELOG.md,LICENSE,docs} "$share/doc/portolan"
  "${run[@]}" plugin extract "$work/included" >/dev/null
  CARGO_BUILD_TARGET=$machine-unknown-linux-gnu \
    python3 "$here/sbom.py" "$tree/usr/bin/portolan" "$work"/included/*.wasm | put usr/share/portolan/sbom.cdx.json
  find "$tree" -exec touch --date "@$SOURCE_DATE_EPOCH" {} +
}

pack_deb() {
  local deb=$work/debian/portolan libraries
  mkdir -p "$deb/DEBIAN"
  cp -al "$tree/." "$deb"
  mv "$deb/usr/share/zsh/site-functions" "$deb/usr/share/zsh/vendor-completions"
  install -m 644 "$here/debian/copyright" "$deb/usr/share/doc/portolan"
  install "$here"/debian/{postinst,prerm,postrm} "$deb/DEBIAN"
  find "$deb/etc" -type f -printf '/etc/%P\n' | sort >"$deb/DEBIAN/conffiles"
  (cd "$deb" && find usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
  libraries="libc6 (>= $(readelf --version-info "$daemon" | grep -oP 'Name: GLIBC_\K[0-9.]+' | sort -V | tail -n 1))"
  [[ $(readelf --dynamic "$daemon") != *libgcc_s* ]] || libraries+=", libgcc-s1"
  cat >"$deb/DEBIAN/control" <<END
Package: portolan
Version: $version-$revision
Architecture: $architecture
Maintainer: ${PACKAGE_MAINTAINER:-The Portolan maintainers <maintainers@portolan.invalid>}
Installed-Size: $(du -sk --apparent-size "$tree" | cut -f1)
Depends: $libraries, ca-certificates, systemd | systemd-sysusers, systemd | systemd-tmpfiles
Section: net
Priority: optional
Description: control plane for DNS lines and sharded clusters
$(sed 's/^/ /' "$here/description.txt")
END
  dpkg-deb --root-owner-group "-Z$compression" --build "$deb" "$output" >/dev/null
}

pack_rpm() {
  rpmbuild --quiet --target "$machine-linux" -bb "$here/portolan.spec" \
    --define "_topdir $work/rpm" --define "_dbpath $work/rpm/db" --define "_sourcedir $here" \
    --define "_binary_payload $rpm_payload" \
    --define "_buildhost localhost" --define "use_source_date_epoch_as_buildtime 1" \
    --define "portolan_tree $tree" --define "portolan_version $version" --define "portolan_revision $revision"
  mv "$work"/rpm/RPMS/*/*.rpm "$output"
}

# Packs a directory of $work. The same files give the same bytes on every machine.
archive() {
  tar --create --sort=name --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX "--mtime=@$SOURCE_DATE_EPOCH" \
    --directory "$work/$(dirname "$1")" "$(basename "$1")" | gzip "-${gzip_level}n" >"$output/$2"
}

pack_tar() {
  local name=portolan-$release-$platform
  mkdir "$work/$name"
  ln "$tree"/usr/{bin/portolan,share/portolan/sbom.cdx.json,share/doc/portolan/{LICENSE,README.md}} "$work/$name"
  archive "$name" "$name.tar.gz"
}

pack_image() {
  [ -d "$work/system" ] || "$here/image/system.sh" "$architecture" "$work/system"
  "$here/image/build.sh" "$tree" "$work/system" "$architecture" "$release" "$output/portolan-$release-$platform.oci.tar"
}

pack_chart() {
  mkdir "$work/chart"
  cp -r "$here/chart" "$work/chart/portolan"
  sed -i -E "s/^(version|appVersion): .*/\1: $release/" "$work/chart/portolan/Chart.yaml"
  archive chart/portolan "portolan-$release.tgz"
}

pack_compose() {
  sed -E "s|(localhost/portolan:)[^}]*|\1$release|" "$here/compose.yaml" >"$output/portolan-$release.compose.yaml"
}

pack_lexicon() {
  local folder=$root/plugins/lexicon
  make --silent -C "$folder" component.wasm >&2
  "${run[@]}" plugin pack "$folder/component.wasm" --manifest "$folder/manifest.json" --output "$output/lexicon.wasm" >&2
}

mkdir -p "$output"
stage
for format in "${formats[@]}"; do
  "pack_$format"
done
cp "$tree/usr/share/portolan/sbom.cdx.json" "$output/portolan-$version.cdx.json"
cd "$output"
find . -maxdepth 1 \( -name "portolan[-_]$version*" -o -name "portolan-$release*" -o -name lexicon.wasm \) -printf '%P\0' |
  sort -z | xargs -0 sha256sum | tee SHA256SUMS
