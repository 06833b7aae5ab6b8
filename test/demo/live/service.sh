#!/bin/sh
# Usage: service.sh start|stop|monitor CLUSTER-DIRECTORY SERVICE
# The resource of a service of the live demo. server.ts answers for the service while its file exists.
set -u
file=$2/$QUORUMBEAT_NODE/$3.started

case $1 in
start) : >"$file" ;;
stop) rm -f "$file" ;;
monitor) [ -e "$file" ] || exit 7 ;;
*) exit 2 ;;
esac
