#!/bin/sh
# Stands in for systemctl on machines without systemd. As with Type=notify, a start returns when the service is ready.
action=$1
shift
[ "$action" = list-unit-files ] && exec printf '%s.service disabled\n' corosync corosync-qdevice pacemaker pcsd
wants=/etc/systemd/system/corosync.service.wants
[ "$action" = add-wants ] && mkdir -p $wants && exec ln -sf "/lib/systemd/system/$2.service" $wants/
runs() { kill -0 "$(cat "$pid" 2>/dev/null)" 2>/dev/null; }
stop() {
  runs && kill "$(cat "$pid")"
  while runs; do sleep 0.1; done
  rm -f "$pid"
}
start() {
  runs && return
  case $unit in
    corosync) program="corosync -f" ready="corosync-cmapctl -g totem.cluster_name" ;;
    corosync-qdevice) program="corosync-qdevice -f" ready="corosync-qdevice-tool -s" ;;
    pacemaker) program=pacemakerd ready=true ;;
    quorumbeat-qnetd) program="quorumbeat qnetd" ready="test -S /run/quorumbeat-qnetd/status.sock" ;;
    *) echo "Unit $unit.service not found." >&2 && exit 5 ;;
  esac
  echo "$unit" >>/run/starts
  setsid env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin $program >>"/var/log/lab/$unit.log" 2>&1 </dev/null &
  echo $! >"$pid"
  until $ready >/dev/null 2>&1; do
    runs || { echo "Job for $unit.service failed." >&2 && exit 1; }
    sleep 0.1
  done
}
for unit; do
  unit=${unit%.service}
  pid=/run/$unit.unit
  case $action in
    start) start ;;
    stop) stop ;;
    restart) stop && start ;;
    enable) touch "/run/$unit.enabled" ;;
    disable) rm -f "/run/$unit.enabled" "$wants/$unit.service" ;;
    is-active) runs || exit 3 ;;
    is-enabled) [ -e "/run/$unit.enabled" ] || [ -e "$wants/$unit.service" ] || exit 1 ;;
  esac
done
exit 0
