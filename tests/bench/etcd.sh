#!/usr/bin/env bash
# Prints the path of the etcd to compare with: the one in ETCD, or else the one on PATH unless that is Debian 12's 3.4,
# which reads a quarter as fast. Then it unpacks Debian 13's from the machine's own mirror into target/etcd.
set -euo pipefail
cd "$(dirname "$0")/../.."

if [ -n "${ETCD:-}" ] || [[ $(etcd --version) != *'Version: 3.4.'* ]] || ! grep -qsx ID=debian /etc/os-release; then
  echo "${ETCD:-etcd}"
  exit
fi
home=$PWD/target/etcd
if [ ! -x "$home/usr/bin/etcd" ]; then
  mkdir -p "$home/lists/partial"
  cd "$home"
  # shellcheck disable=SC2016 # apt expands it.
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >sources.list
  apt=(apt-get -qq -o "Dir::Etc::SourceList=$home/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$home/lists"
    -o "Dir::Cache=$home")
  "${apt[@]}" update >&2
  "${apt[@]}" download etcd-server/trixie >&2
  dpkg -x etcd-server_*.deb .
fi
echo "$home/usr/bin/etcd"
