# Libraries are required by their sonames, because RHEL and SUSE name their packages differently.
Requires: libatomic.so.1()(64bit)
Requires: libc.so.6(GLIBC_2.28)(64bit)
Requires: libgcc_s.so.1()(64bit)
Requires: libstdc++.so.6(GLIBCXX_3.4.21)(64bit)
OrderWithRequires: systemd
Recommends: nftables
Suggests: bind-utils
Suggests: fence-agents
Suggests: resource-agents

%post
# An installation enables the agent, which starts once there is a cluster.toml. An upgrade restarts a running
# agent: the node hands over its services, and is back in the cluster when this script exits.
if [ "$1" -eq 1 ]; then
  action=start
  if command -v systemctl >/dev/null; then systemctl --quiet --no-reload enable quorumbeat.service || true; fi
else
  action=try-restart
fi

if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
  for unit in quorumbeat quorumbeat-qnetd; do
    if [ $action = try-restart ] || systemctl --quiet is-enabled $unit.service; then
      systemctl $action $unit.service || true
    fi
    [ $unit = quorumbeat-qnetd ] || [ -e /etc/quorumbeat/cluster.toml ] || continue
    if systemctl --quiet is-enabled $unit.service && ! systemctl --quiet is-active $unit.service; then
      echo "$unit is enabled but not running. See: systemctl status $unit. Start it: systemctl start $unit" >&2
    fi
  done
fi

%preun
# Removal stops the agent, which first hands over its services, and the Corosync quorum device. The link that
# `quorumbeat qnetd install` made stays, like the rest of the configuration.
if [ "$1" -eq 0 ]; then
  if [ -d /run/systemd/system ]; then
    systemctl stop quorumbeat.service quorumbeat-qnetd.service || true
    # The agent's stop has started it.
    systemctl stop quorumbeat-gate-watcher.service || true
  fi
  if command -v systemctl >/dev/null; then systemctl --quiet --no-reload disable quorumbeat.service || true; fi
fi

# In a downgrade, the older program is already installed. Before 0.4.0 it would never remove the agent's drop-ins.
if [ "$1" -eq 0 ] || /usr/bin/quorumbeat --version | grep -Eq '^(quorumbeat )?0\.[0-3]\.'; then
  find /etc/systemd/system /run/systemd/system -maxdepth 2 -name zz-quorumbeat.conf -delete 2>/dev/null || true
  if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
fi
