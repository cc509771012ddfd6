#!/usr/bin/env bash
# Prints the path of a program of conda-forge, in the version that is pinned here. Installs it in target/conda/PROGRAM
# first, if it is missing. Of several calls at once, one installs and the others wait.
set -euo pipefail
cd "$(dirname "$0")/../.."

program=${1:?usage: conda.sh PROGRAM}
path=bin/$program
case $program in
  actionlint) package=actionlint=1.7.12 ;;
  cargo-deny) package=cargo-deny=0.19.0 ;;
  # The newest that conda-forge has.
  cargo-nextest) package=cargo-nextest=0.9.132 ;;
  docker-compose) package=docker-compose=5.5.1 ;;
  # No program, but the oldest C library on which a release has to run.
  glibc-aarch64) package=sysroot_linux-aarch64=2.17 path=aarch64-conda-linux-gnu/sysroot ;;
  glibc-x86_64) package=sysroot_linux-64=2.17 path=x86_64-conda-linux-gnu/sysroot ;;
  go) package=go-nocgo=1.26.3 ;;
  helm) package=kubernetes-helm=4.2.0 ;;
  # With kube-controller-manager beside it.
  kube-apiserver) package=kubernetes-server=1.34.3 ;;
  kubectl) package=kubernetes-client=1.34.3 ;;
  kvrocks) package=kvrocks=2.14.0 ;;
  redis-server) package=redis-server=8.8.0 ;;
  shellcheck) package=shellcheck=0.11.0 ;;
  valkey-server) package=valkey-server=9.1.0 ;;
  *) echo "$0 has no version for $program" >&2; exit 2 ;;
esac
prefix=$PWD/target/conda/$program

mkdir -p target/conda
# One lock for all programs, since they share the installer's cache.
exec 9>target/conda/lock
flock 9
if [ ! -x "$prefix/$path" ] || ! grep -qsxF "$package" "$prefix/pinned"; then
  if ! installer=$(type -P micromamba || type -P mamba || type -P conda); then
    echo "cannot install conda-forge's $package: none of micromamba, mamba and conda is on PATH" >&2
    exit 1
  fi
  rm -rf "$prefix"
  "$installer" create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "$package" >&2
  echo "$package" >"$prefix/pinned"
fi
echo "$prefix/$path"
