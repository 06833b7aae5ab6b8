#!/bin/busybox sh
# The service in the virtual machine: it never stops on its own.
case $1 in
  start) echo "$QUORUMBEAT_EPOCH" >/run/job ;;
  stop) rm -f /run/job ;;
  monitor) [ -e /run/job ] || exit 7 ;;
esac
