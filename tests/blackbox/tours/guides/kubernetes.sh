# shellcheck shell=bash
# Helm, and the unpacked chart. There is no cluster here: `tests/package/test_kubernetes.py` installs the chart at a real API
# server. The gate installs Helm beforehand, because this machine has no network.

ln -s "$(type -P helm || "$ROOT/tests/conda.sh" helm)" target/debug/helm
cp -r "$ROOT/host/portolan/package/chart" portolan
