#!/bin/sh
# Run by systemd in a small Debian: the package's lifecycle on the node a1, from its installation to its purge. A second node, a2,
# runs beside it and takes the service meanwhile. Progress is reported on the serial line, or in a file where there is none.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive HOME=/root
[ -c /dev/ttyS0 ] && output=/dev/ttyS0 || output=/var/log/scenario
exec >>$output 2>&1

say() { echo "VM $(cut -d' ' -f1 /proc/uptime) $*"; }
await() { # WHAT SECONDS COMMAND...: until it succeeds
  what=$1
  tries=$2
  shift 2
  until "$@"; do
    tries=$((tries - 1))
    if [ $tries -le 0 ]; then
      say "NOT $what"
      journalctl --no-pager -n 30 -u quorumbeat.service 2>/dev/null || systemctl --no-pager status quorumbeat.service
      return 1
    fi
    sleep 1
  done
  say "$what"
}
shows() { systemctl show --value --property="$1" quorumbeat.service; }
runs_on() { [ "$(cd /run && echo job.a?)" = "job.$1" ]; }
runs() { runs_on a1 || runs_on a2; }
runs_anew() { [ "$(shows ActiveState)" = active ] && [ "$(shows MainPID)" != "$1" ]; }

# The same steps for both formats. The libraries are not in rpm's database.
if [ -e /packages/old.rpm ]; then
  add() { rpm -U --nodeps "/packages/$1.rpm"; }
  remove() { rpm -e quorumbeat; }
  version() { rpm -q --queryformat '%{VERSION}' quorumbeat; }
else
  add() { dpkg -i "/packages/$1.deb"; }
  remove() { dpkg -r quorumbeat; }
  version() { dpkg-query -W -f='${Version}' quorumbeat; }
fi

say booted "$(cat /proc/1/comm)"
add old
say "installed $? $(version), $(systemctl is-enabled quorumbeat.service), $(shows ActiveState)"

qnetd() { systemctl show --value --property="$1" quorumbeat-qnetd.service; }
# Stand-ins for Corosync's units, which the installation links.
for unit in corosync corosync-qdevice; do printf '[Service]\nExecStart=/bin/true\n' >/etc/systemd/system/$unit.service; done
quorumbeat qnetd install "$(cat /packages/qnetd.token)"
say "qnetd $(systemctl is-enabled quorumbeat-qnetd.service) $(qnetd ActiveState): $(qnetd StatusText)"

first=$(quorumbeat init --new-ring-key | sed -n 's/.*public key is //p')
rm /etc/quorumbeat/cluster.toml
mkdir -p /etc/a2 /opt
second=$(quorumbeat keygen /etc/a2/node.key)
sed "s/KEY-OF-A1/$first/; s/KEY-OF-A2/$second/" /packages/cluster.toml >/etc/quorumbeat/cluster.toml
cp -p /etc/quorumbeat/ring.key /etc/quorumbeat/cluster.toml /etc/a2/
quorumbeat init
say "initialised $?"

# In software emulation, real-time processes leave too little time for the others.
sed -i 's/^QUORUMBEAT_OPTIONS=.*/QUORUMBEAT_OPTIONS="--scheduling none"/' /etc/default/quorumbeat

# Links to the same files, which an upgrade replaces and a removal deletes only under their own names.
cp -al /usr/lib/quorumbeat /opt/a2
a2="--config /etc/a2/cluster.toml --node a2 --key /etc/a2/node.key --ring-key /etc/a2/ring.key --state-dir /var/lib/a2"
/opt/a2/quorumbeat-node /opt/a2/quorumbeat.js init $a2
/opt/a2/quorumbeat-node /opt/a2/quorumbeat.js agent $a2 --scheduling none --runtime-dir /run/a2 2>/run/a2.log &

systemctl start quorumbeat.service
say "started $? $(shows ActiveState): $(shows StatusText)"
say "out-of-memory policy $(shows OOMPolicy)"
await service-on-a1 60 runs_on a1
quorumbeat status --all | sed 's/^/VM status /'

before=$(shows MainPID)
kill -KILL "$before"
await restarted-after-a-crash 60 runs_anew "$before"
await service-after-the-crash 60 runs

before=$(shows MainPID)
: >/run/job.log
add new
say "upgraded $(version) $(shows ActiveState): $(shows StatusText)"
runs_anew "$before" && say "new-program-runs"
say "qnetd-upgraded $(qnetd ActiveState): $(qnetd StatusText)"
sed 's/^/VM during-the-upgrade /' /run/job.log
await service-after-the-upgrade 60 runs

# A stop that takes longer than the unit allows.
await moved-to-a1 60 quorumbeat service move job a1
await service-on-a1-again 60 runs_on a1
mkdir -p /run/systemd/system/quorumbeat.service.d
printf '[Service]\nTimeoutStopSec=3\n' >/run/systemd/system/quorumbeat.service.d/short.conf
systemctl daemon-reload
touch /run/slow-stop
systemctl stop quorumbeat.service
say "slow-stop $(shows Result), limit $(shows TimeoutStopUSec)"
rm -r /run/slow-stop /run/systemd/system/quorumbeat.service.d
systemctl daemon-reload
await service-after-the-slow-stop 60 runs_on a2
systemctl start quorumbeat.service

remove
say "removed $(shows ActiveState) $(ls /etc/quorumbeat /var/lib/quorumbeat | tr '\n' ' ')"
[ -e /usr/bin/quorumbeat ] || say program-gone
say "qnetd-removed $(qnetd ActiveState)"
await service-on-a2 60 runs_on a2

add old
say "reinstalled $(shows ActiveState), qnetd $(qnetd ActiveState), $(grep ^QUORUMBEAT /etc/default/quorumbeat)"
systemctl stop quorumbeat.service
said=$(add new 2>&1 | grep 'not running')
say "upgraded-while-stopped $(shows ActiveState): $said"
await service-on-a2-again 60 runs_on a2

say FAULT package
if [ -e /packages/old.rpm ]; then
  # What docs/how-to/set-up/install.md gives in place of a purge.
  systemctl disable quorumbeat-qnetd
  remove
  rm -rf /etc/quorumbeat /var/lib/quorumbeat /etc/default/quorumbeat /etc/default/quorumbeat.rpmnew
else
  dpkg -P quorumbeat
fi
[ -e /etc/quorumbeat ] || [ -e /var/lib/quorumbeat ] || [ -e /etc/default/quorumbeat ] || say purged
systemctl is-enabled quorumbeat.service || systemctl is-enabled quorumbeat-qnetd.service || say unit-gone
runs_on a2 && say service-still-on-a2
say UNHARMED
sync
# stty waits until the serial line has sent all output.
[ -c $output ] && stty -F $output onlcr
systemctl poweroff --force --force
