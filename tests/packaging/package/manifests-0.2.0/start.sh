#!/bin/sh
# Starts the member of a pod. With data, it rejoins its group. Without, it gets an invitation from another pod.
set -eu
# Process 1 ignores signals for which it has no handler.
trap 'exit 0' TERM

if [ -e "$PORTOLAN_DATA/member.json" ]; then
  # Kubernetes may open all files to fsGroup when it mounts the volume. The daemon refuses a plugin cache like that.
  chmod -R go-rwx "$PORTOLAN_DATA"
  exec portolan serve
fi

while true; do
  for peer in $PEERS; do
    [ "$peer" != "$POD" ] || continue
    if PORTOLAN_JOIN=$(portolan member invite --expires 10m --server "https://$peer.$DOMAIN:8420"); then
      # Not an argument, which every user of the node could read.
      export PORTOLAN_JOIN
      exec portolan serve
    fi
  done
  # Silence does not prove that there is no group: the others may be cut off. So only the operator allows a new one.
  if [ "$POD" = "$(cat /etc/portolan/founding/pod 2>/dev/null)" ]; then
    exec portolan serve
  fi
  echo "waiting for an invitation; for a new group, name one pod in the ConfigMap portolan-founding" >&2
  sleep 2
done
