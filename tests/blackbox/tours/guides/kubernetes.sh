# shellcheck shell=bash
# Helm, and the unpacked chart. There is no cluster here: `tests/packaging/package/test_kubernetes.py` installs the chart at a real API
# server. The gate installs Helm beforehand, because this machine has no network.

ln -s "$(type -P helm || "$ROOT/tests/tools/conda.sh" helm)" target/debug/helm
cp -r "$ROOT/host/portolan/package/chart" portolan
