#!/bin/sh
# Run by systemd in a small Debian with rpm: the scriptlets of the witness's RPM.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root
exec >>/var/log/scenario 2>&1

say() { echo "VM $(cut -d' ' -f1 /proc/uptime) $*"; }
unit=quorumbeat-witness.service
shows() { systemctl show --value --property="$1" $unit; }
state() { echo "$(systemctl is-enabled $unit 2>/dev/null) $(shows ActiveState)"; }
key() { sha256sum /var/lib/quorumbeat-witness/witness.key; }

ip address add 192.0.2.7/24 dev lo
echo 'QUORUMBEAT_WITNESS_OPTIONS="--url https://192.0.2.7:8787"' >/etc/default/quorumbeat-witness
rpm -i /packages/base.rpm
said=$(rpm -U /packages/old.rpm /packages/witness-old.rpm)
say "installed $? $(state) as $(stat -c %U "/proc/$(shows MainPID)"): $said"
first=$(key)
before=$(shows MainPID)

rpm -U /packages/new.rpm /packages/witness-new.rpm
[ "$(shows MainPID)" != "$before" ] && [ "$(key)" = "$first" ] && say "upgraded $(state)"

rpm -e quorumbeat-witness
[ "$(key)" = "$first" ] && say "removed $(shows ActiveState)"

rpm -U /packages/witness-new.rpm
[ "$(key)" = "$first" ] && say "reinstalled $(state): $(shows StatusText)"

systemctl disable --now $unit
rpm -U --oldpackage /packages/old.rpm /packages/witness-old.rpm
say "downgraded $(state)"
sync
systemctl poweroff --force --force
