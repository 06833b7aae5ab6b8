#!/bin/sh
# A service in the virtual machine that reports which node it runs on.
file=/run/job.$QUORUMBEAT_NODE
case $1 in
  start) echo "start on $QUORUMBEAT_NODE" >>/run/job.log && touch "$file" ;;
  stop) echo "stop on $QUORUMBEAT_NODE" >>/run/job.log && { [ ! -e /run/slow-stop ] || sleep 5; } && rm -f "$file" ;;
  monitor) [ -e "$file" ] || exit 7 ;;
esac
