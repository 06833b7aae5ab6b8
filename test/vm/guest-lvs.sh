#!/bin/busybox sh
# Init process of the guest of lvs.ts. Two directors and two web servers are namespaces, and the guest itself is the client.
/bin/busybox mkdir -p /proc /sys /dev /run /tmp /var
/bin/busybox --install -s /bin
export PATH=/usr/bin:/bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
for module in $(cat /modules/gate /modules/lvs); do insmod "/modules/$module.ko" 2>/dev/null; done
ip=/usr/bin/ip

finish() {
  stty -F /dev/ttyS0 onlcr
  poweroff -f
}
fail() {
  tail -n 12 /lab/*.log
  echo "VM failed: $*"
  finish
}
on() { # MACHINE COMMANDS
  nsenter -t "$(cat "/tmp/$1")" -n -m -p -u sh -ec "cd /lab; $2"
}
machine() { # NAME ADDRESS
  unshare -n -p -u -f --mount-proc sh -c 'while sleep 1000; do :; done' &
  sleep 1
  /usr/bin/pgrep -P $! >"/tmp/$1"
  $ip link add "$1" up master lan type veth peer name eth0 netns $!
  on "$1" "hostname $1; mount -t tmpfs run /run; mount -t sysfs sys /sys; $ip link set lo up; $ip link set eth0 up; $ip address add $2/24 dev eth0"
}
page() { timeout 2 wget -qO- "http://10.0.0.57:$1/" 2>/dev/null; }
served_by() { # DIRECTOR STEP
  mac=$(on "$1" "cat /sys/class/net/eth0/address")
  for _ in $(seq 30); do
    if [ "$(page 80) $(page 81)" = "direct nat" ] && $ip neighbour show 10.0.0.57 | grep -q "$mac"; then
      echo "VM ok $2"
      return
    fi
    sleep 1
  done
  fail "$2 (got $(page 80) $(page 81))"
}
start_keepalived() { on "$1" "keepalived -nl -f /lab/keepalived.conf $2 >>keepalived-$1.log 2>&1 &"; }
stop_keepalived() { on "$1" 'kill $(cat /run/keepalived.pid); while [ -e /run/keepalived.pid ]; do sleep 1; done'; }

$ip link add lan up type bridge
$ip address add 10.0.0.9/24 dev lan
machine direct 10.0.0.11
machine nat 10.1.0.12
on direct "echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore; echo 2 >/proc/sys/net/ipv4/conf/all/arp_announce; $ip address add 10.0.0.57/32 dev lo"
on nat "$ip route add default via 10.1.0.1"
for name in direct nat; do on $name "hostname >/run/index.html; httpd -h /run"; done
for id in 1 2; do
  machine a$id 10.0.0.$id
  on a$id "$ip address add 10.1.0.2$id/24 dev eth0; sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0"
  start_keepalived a$id
done
served_by a1 "keepalived alone"

for node in a1 a2; do
  on $node "node /app/quorumbeat.js agent --config /lab/$node.toml --key /lab/$node.key --ring-key /lab/ring.key --state-dir /lab/$node >$node.log 2>&1 & echo \$! >/run/agent"
done
sleep 20
for node in a2 a1; do
  stop_keepalived $node
  start_keepalived $node --check
done
on a1 "node /app/quorumbeat.js import apply draft.toml --yes" || fail "import apply"
served_by a1 "after the cut-over"
stop_keepalived a1
served_by a2 "keepalived has stopped on the owner"
start_keepalived a1 --check
served_by a1 "failback"
on a1 'kill -STOP $(cat /run/agent) $(/usr/bin/pgrep -P $(/usr/bin/pgrep -d, -P $(cat /run/agent)))'
served_by a2 "the owner's agent hangs"
on a1 "$ip address | grep -q 10.0.0.57/" || fail "a1 should still have the address"
$ip neighbour replace 10.0.0.57 dev lan lladdr "$(on a1 'cat /sys/class/net/eth0/address')"
[ -z "$(page 80)$(page 81)" ] || fail "the old owner still balances"
echo "VM ok the gate stops LVS on the old owner"
echo "VM 0 FAULT none, UNHARMED"
finish
