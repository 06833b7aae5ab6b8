#!/bin/sh
# Run by systemd in a small Debian: the life of the package quorumbeat-witness, and then of its archive. The agent on the same
# machine stands for a cluster. The commands for backup and key rotation are those of the manual.
export PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive HOME=/root
exec >>/var/log/scenario 2>&1

unit=quorumbeat-witness
state=/var/lib/quorumbeat-witness
say() { echo "VM $(cut -d' ' -f1 /proc/uptime) $*" | tr '\n' ' ' && echo; }
await() { # WHAT COMMAND...: until it succeeds
  what=$1
  tries=60
  shift
  until "$@"; do
    tries=$((tries - 1))
    if [ $tries -le 0 ]; then
      say "NOT $what"
      journalctl --no-pager -n 20 -u $unit -u quorumbeat
      return 1
    fi
    sleep 0.5
  done
  say "$what"
}
shows() { systemctl show --value --property="$1" $unit; }
logged() { journalctl --sync && journalctl --quiet --no-pager --output=cat --identifier=$unit | tail -n 1; }
ask() { curl -fs --cacert $state/tls.crt -H "authorization: Bearer $(cat $state/operator.credential)" "https://192.0.2.7:8787$1"; }
identity() {
  cat $state/tls.crt $state/operator.credential
  ask /v1/witness
  ask /v1/clusters/vm | grep -o '"witness": *"[^"]*"' || echo "no cluster at $(date +%N)"
}
is_same_anew() { [ "$(shows ActiveState)" = active ] && [ "$(shows MainPID)" != "$pid" ] && [ "$(identity)" = "$first" ]; }
await_same() {
  await "$1" is_same_anew
  pid=$(shows MainPID)
}
is_reached() { quorumbeat status | grep -q '^witness  *ok'; }
# A restarted agent has no open connection, and remembers no reply.
await_node() { systemctl restart quorumbeat && await "$1" is_reached; }

# A network that leads nowhere.
ip link add ow-lan type veth peer name ow-peer
ip address add 192.0.2.7/24 dev ow-lan
ip link set ow-lan up && ip link set ow-peer up
ip route add default dev ow-lan

dpkg -i /packages/old.deb /packages/witness-old.deb
say "installed $(systemctl is-enabled $unit) $(shows ActiveState): $(shows StatusText)"
pid=$(shows MainPID)
say "runs-as $(stat -c %U "/proc/$pid"), mode $(stat -c %a $state)"
systemd-analyze security --threshold=20 $unit >/run/exposure && say exposure-is-low
tail -n 1 /run/exposure

invitation=$(quorumbeat witness invite 2>/run/invite.log)
say "invited $? $(cat /run/invite.log)"
sed -i 's/^QUORUMBEAT_OPTIONS=.*/QUORUMBEAT_OPTIONS="--scheduling none"/' /etc/default/quorumbeat
quorumbeat init "$invitation" --cluster vm --link 192.0.2.7 --yes --no-wait
say "initialised $?"
await_node node-reaches-the-witness
first=$(identity)

kill -SEGV $(cat "/proc/$pid/task/$pid/children")
await_same same-after-a-crash-of-workerd
kill -KILL "$pid"
await_same same-after-a-kill
dpkg -i /packages/new.deb /packages/witness-new.deb
await_same same-after-the-upgrade
await_node node-reaches-it-after-the-upgrade

systemctl stop $unit
/usr/lib/quorumbeat/quorumbeat-node -e 'require("net").createServer((c) => c.destroy()).listen(8787, () => console.log("up"))' >/run/other &
other=$!
await other-program-listens test -s /run/other
systemctl start $unit
say "port-in-use $(logged)"
quorumbeat witness invite 2>/run/invite.log
say "invite-while-down $? $(cat /run/invite.log)"
kill $other
await_same same-once-the-port-is-free

dpkg -r $unit
say "removed $(shows ActiveState) $(ls $state)"
dpkg -i /packages/witness-new.deb
await_same same-after-reinstalling

systemctl stop $unit
(umask 077 && tar -C /var/lib -czf ~/witness-backup.tar.gz quorumbeat-witness)
rm $state/witness.key
systemctl start $unit
say "key-lost $(shows ActiveState) $(logged)"
systemctl stop $unit
rm -r $state
tar -C /var/lib -xzf ~/witness-backup.tar.gz
systemctl start $unit
await_same same-after-the-restore
await_node node-reaches-it-after-the-restore

quorumbeat keygen --witness $state/witness-next.key
chown quorumbeat-witness: $state/witness-next.key
systemctl restart $unit
await_node node-reaches-it-with-two-keys
quorumbeat key rotate-witness
say "rotated $?"
quorumbeat witness key-status
mv $state/witness-next.key $state/witness.key
systemctl restart $unit
await_node node-reaches-it-with-the-next-key
quorumbeat witness invite >/dev/null
say "invited-after-the-rotation $?"

journalctl --quiet --no-pager -u $unit | grep "timed out" || say every-stop-was-prompt
dpkg -P $unit quorumbeat
[ -e $state ] || [ -e /etc/default/$unit ] || systemctl is-enabled $unit || say purged
sed -i '/^quorumbeat-witness:/d' /etc/passwd /etc/group /etc/shadow /etc/gshadow

mkdir -p /usr/local
tar -C /usr/local -xzf /packages/agent.tar.gz
tar -C /usr/local -xzf /packages/witness.tar.gz
hash -r
systemd-sysusers
systemctl enable --now $unit
say "archive $(shows ActiveState): $(shows StatusText)"

echo 'QUORUMBEAT_WITNESS_OPTIONS="--listen *:443 --url https://witness.example --allow-private-receivers"' >/etc/default/$unit
systemctl restart $unit
status=$(curl -s -o /dev/null -w '%{http_code}' --cacert $state/tls.crt --resolve witness.example:443:192.0.2.7 https://witness.example/dashboard/)
say "settings $(shows ActiveState): $(shows StatusText), $status"
quorumbeat witness invite 2>/run/invite.log
say "invited-behind-nat $? $(cat /run/invite.log)"
quorumbeat init "$(quorumbeat witness invite --public-url https://192.0.2.7)" --cluster vm --link 192.0.2.7 --yes --no-wait
say "corrected-url $? $(grep url /etc/quorumbeat/cluster.toml)"

sync
systemctl poweroff --force --force
