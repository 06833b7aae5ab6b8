#!/bin/sh
# Run by systemd in a container: the firewall of a single node is reloaded while its agent is stopped or dead.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root
exec >/var/log/scenario 2>&1

await() { # WHAT COMMAND...
  what=$1
  shift
  for _ in $(seq 150); do
    "$@" && echo "VM $(cut -d' ' -f1 /proc/uptime) $what" && return
    sleep 0.2
  done
  echo "NOT $what"
  journalctl --no-pager -n 30 -u 'quorumbeat*'
  systemctl poweroff --force --force
  exit 1
}
answers() { # ADDRESS PORT
  perl -MIO::Socket::INET -e '$server = IO::Socket::INET->new(LocalPort => $ARGV[1], Listen => 1, ReuseAddr => 1);
    exit !IO::Socket::INET->new(PeerAddr => $ARGV[0], PeerPort => $ARGV[1], Timeout => 0.3)' "$@"
}
is_open() { answers 10.9.0.50 80 && answers 10.9.0.1 443; }
is_closed() { ! answers 10.9.0.50 80 && ! answers 10.9.0.1 443 && answers 10.9.0.1 80; }
is() { [ "$(systemctl is-active "$1")" = "$2" ]; }
has_address() { ip -o address show dev lan | grep -q 10.9.0.50; }
serves() { is quorumbeat-gate-watcher inactive && has_address && is_open; }
is_cleaned() { is quorumbeat failed && ! has_address; }
reload() {
  nft 'flush ruleset; table ip own { chain c { type nat hook output priority -100; ip daddr 10.9.0.50 dnat to 10.9.0.1; }; }'
}

ip link add lan type veth peer name switch
ip address add 10.9.0.1/24 dev lan
for device in lan switch; do ip link set $device up; done
dpkg -i /packages/old.deb
key=$(quorumbeat init --new-ring-key | sed -n 's/.*public key is //p')
cat >/etc/quorumbeat/cluster.toml <<END
cluster = "vm"
version = 1
profile = "relaxed"
[[site]]
name = "here"
[[node]]
id = 1
name = "a1"
site = "here"
links = ["10.9.0.1"]
public_key = "$key"
[[service]]
name = "web"
[[service.resource]]
kind = "ip"
name = "ip"
address = "10.9.0.50/24"
[[service.resource]]
kind = "port"
name = "https"
port = 443
END
quorumbeat init
systemctl start quorumbeat
await started serves

systemctl stop quorumbeat
reload
await nat-closed-after-stop is_closed
nft flush table inet quorumbeat-left
await closed-after-table-flush is_closed

quorumbeat agent 2>/run/agent.log &
await started-by-hand serves
kill $!
wait
systemctl start quorumbeat
systemctl restart quorumbeat
await restarted serves

mkdir /run/systemd/system/quorumbeat.service.d
printf '[Service]\nRestart=no\n' >/run/systemd/system/quorumbeat.service.d/once.conf
systemctl daemon-reload
# The control process must have no time to remove the address.
for signal in STOP KILL; do systemctl kill --signal=$signal quorumbeat; done
await address-removed-after-kill is_cleaned
ip address add 10.9.0.50/32 dev lo
nft flush ruleset
await lo-closed-after-kill is_closed

# A boot leaves neither tables nor runtime files, and the agent then waits for the network.
systemctl stop quorumbeat-gate-watcher
rm /run/quorumbeat/closed-gate.json
reload
printf '[Service]\nExecStartPre=/bin/sleep 60\n' >/run/systemd/system/quorumbeat.service.d/late.conf
systemctl daemon-reload
systemctl --no-block start quorumbeat
await closed-before-agent is_closed
rm /run/systemd/system/quorumbeat.service.d/late.conf

dpkg -r quorumbeat
await ended-by-removal is quorumbeat-gate-watcher inactive
reload
await open-without-watcher is_open

ip address del 10.9.0.50/32 dev lo
dpkg -i /packages/old.deb
await reinstalled serves
echo 'service = []' >/run/nothing.toml
quorumbeat config apply /run/nothing.toml --ensure --yes
systemctl stop quorumbeat
await ended-without-services is quorumbeat-gate-watcher inactive
ip address add 10.9.0.50/24 dev lan
await open-without-services is_open

# The agent's unit asks for the watcher during the shutdown, which must continue.
systemctl start quorumbeat
systemctl --no-block start poweroff.target --job-mode=replace-irreversibly
