#!/bin/sh
# The `quorumbeat` command of an npm package or a clone. Runs the program with the Node that npm installed for
# it, inside this package or next to it. Falls back to the system's Node.
launcher=$(readlink -f "$0")
dist=${launcher%/*}
for node in "$dist"/../node_modules/node-linux-*/bin/node "$dist"/../../node-linux-*/bin/node; do
  if [ -x "$node" ]; then exec "$node" "$dist/quorumbeat.js" "$@"; fi
done
exec node "$dist/quorumbeat.js" "$@"
