#!/bin/sh
# Usage: store.sh CLUSTER-DIRECTORY start|stop|monitor|follow|rejoin|position|wait-for|promote|demote [NODE...]
# A small store with replicas. store.ts runs on each node and copies missing writes from the primary's file, so the
# directories of the nodes stand for their disks and for the network between them.
#
#   data    one line for each write: the epoch of the primary, and what was written
#   role    `primary EPOCH`, `ending EPOCH`, or `replica`
#   source  the primary that this node follows, and its epoch
#   waits   the nodes that must have a write before the primary acknowledges it
set -u
nodes=$1
home=$nodes/$QUORUMBEAT_NODE/store
verb=$2
shift 2

size() { wc -c <"$nodes/$1/store/data"; }
runs() { read -r pid <"$nodes/$1/store/pid" && kill -0 "$pid"; } 2>/dev/null
put() { printf '%s\n' "$2" >"$home/$1.new" && mv "$home/$1.new" "$home/$1"; }
is_primary() { read -r role epoch <"$home/role" && [ "$role" != replica ]; }

# Until the named nodes have as much as this one has now.
until_with() {
  length=$(size "$QUORUMBEAT_NODE")
  for node in "$@"; do
    while [ "$(size "$node")" -lt "$length" ]; do sleep 0.02; done
  done
}

case $verb in
start)
  runs "$QUORUMBEAT_NODE" && exit 0
  mkdir -p "$home/inbox" "$home/answers"
  touch "$home/data"
  put role replica
  put source ""
  setsid "$STORE_NODE" "$STORE_PROGRAM" "$nodes" "$QUORUMBEAT_NODE" "$QUORUMBEAT_LEASE_FILE" &
  until runs "$QUORUMBEAT_NODE"; do sleep 0.02; done
  ;;
stop)
  read -r pid <"$home/pid" 2>/dev/null || exit 0
  kill -9 "$pid" 2>/dev/null
  while runs "$QUORUMBEAT_NODE"; do sleep 0.02; done
  put role replica
  ;;
monitor)
  runs "$QUORUMBEAT_NODE" || exit 7
  is_primary && exit 8
  exit 0
  ;;
follow)
  put source "$QUORUMBEAT_PRIMARY $QUORUMBEAT_EPOCH"
  [ -n "$QUORUMBEAT_PRIMARY" ] || exit 0
  [ "$(cat "$nodes/$QUORUMBEAT_PRIMARY/store/role")" = "primary $QUORUMBEAT_EPOCH" ] || exit 0
  head -c "$(size "$QUORUMBEAT_NODE")" "$nodes/$QUORUMBEAT_PRIMARY/store/data" | cmp -s - "$home/data" || exit 3
  ;;
rejoin)
  cp "$home/data" "$home/data.diverged"
  cp "$nodes/$QUORUMBEAT_PRIMARY/store/data" "$home/data.new" && mv "$home/data.new" "$home/data"
  ;;
position)
  runs "$QUORUMBEAT_NODE" || exit 1
  written=$(tail -n 1 "$home/data" | cut -d ' ' -f 1)
  echo "${written:-0} $(size "$QUORUMBEAT_NODE")"
  is_primary || exit 0
  for source in "$nodes"/*/store/source; do
    node=$(basename "$(dirname "$(dirname "$source")")")
    [ "$(cat "$source")" = "$QUORUMBEAT_NODE $epoch" ] && runs "$node" && echo "$node $(size "$node")"
  done
  exit 0
  ;;
wait-for)
  put waits "$*"
  if is_primary; then until_with "$@"; fi
  ;;
promote)
  put role "primary $QUORUMBEAT_EPOCH"
  until grep -q "^$QUORUMBEAT_EPOCH " "$home/data"; do sleep 0.02; done
  while :; do
    lacking=
    for node in $(cat "$home/waits"); do
      grep -q "^$QUORUMBEAT_EPOCH " "$nodes/$node/store/data" || lacking=$node
    done
    [ -n "$lacking" ] || exit 0
    sleep 0.02
  done
  ;;
demote)
  is_primary || exit 0
  put role "ending $epoch"
  # shellcheck disable=SC2046 # one word for each node
  until_with $(cat "$home/waits")
  ;;
*)
  exit 2
  ;;
esac
