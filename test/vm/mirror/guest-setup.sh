#!/bin/sh
# Turns the installed Debian in the folder $1 into a guest of the lab (root-disk.ts). It runs on the host.
set -e
cd "$1"
units=etc/systemd/system

# Nothing starts that a case does not ask for, because an emulated processor needs a second for each unit.
rm -rf $units/*.wants $units/*.requires etc/hostname etc/rc?.d/* etc/init.d/*
mkdir -p $units/multi-user.target.wants $units/sysinit.target.wants
ln -s /usr/lib/systemd/system/quorumbeat.service $units/multi-user.target.wants/
ln -s ../lab.service $units/sysinit.target.wants/
ln -sf /usr/lib/systemd/system/multi-user.target $units/default.target
for unit in getty.target systemd-logind.service systemd-user-sessions.service systemd-journal-flush.service \
  systemd-random-seed.service systemd-binfmt.service proc-sys-fs-binfmt_misc.automount dev-hugepages.mount \
  dev-mqueue.mount sys-kernel-debug.mount sys-kernel-tracing.mount sys-kernel-config.mount timers.target \
  sys-fs-fuse-connections.mount modprobe@.service systemd-firstboot.service systemd-sysusers.service \
  systemd-hwdb-update.service systemd-journal-catalog-update.service systemd-update-done.service ldconfig.service \
  systemd-machine-id-commit.service systemd-remount-fs.service systemd-udev-load-credentials.service \
  systemd-tmpfiles-setup-dev-early.service systemd-udev-trigger.service systemd-sysctl.service \
  kmod-static-nodes.service systemd-tmpfiles-setup-dev.service systemd-modules-load.service tmp.mount \
  run-lock.mount quorumbeat-gate-watcher.service; do
  ln -sf /dev/null $units/$unit
done
rm -f usr/lib/systemd/system/multi-user.target.wants/dbus.service
mkdir -p etc/systemd/system-generators
for generator in usr/lib/systemd/system-generators/*; do
  ln -s /dev/null "etc/systemd/system-generators/${generator##*/}"
done

cat >$units/lab.service <<'END'
[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Environment=HOME=/root NODE_COMPILE_CACHE=/var/cache/node
WorkingDirectory=/root
ExecStartPre=/lab/prepare.sh
ExecStart=/lab/commands /dev/vport0p1
OOMScoreAdjust=-1000
OOMPolicy=continue
KillMode=process
END
cat >lab/prepare.sh <<'END'
#!/bin/busybox sh
read -r name </proc/sys/kernel/hostname
ip address add "10.0.0.${name#a}/24" dev eth0
ip link set eth0 up
ip route add default via 10.0.0.254
# The masked units would make these.
mkdir -p /run/lock
mknod /dev/loop-control c 10 237
# The emulator can keep its translations of a library only if that is always at the same address.
echo 0 >/proc/sys/kernel/randomize_va_space
END
chmod +x lab/prepare.sh

printf '[Manager]\nDefaultTimeoutStartSec=5min\nDefaultEnvironment=NODE_COMPILE_CACHE=/var/cache/node\n' >etc/systemd/system.conf
printf '[Journal]\nStorage=volatile\nReadKMsg=no\nForwardToConsole=yes\nTTYPath=/dev/hvc0\n' >etc/systemd/journald.conf
printf '127.0.0.1 localhost\n10.0.0.1 a1\n10.0.0.2 a2\n' >etc/hosts
# A real-time process ends itself if it computes for 2 s, and an emulated one on a busy host does.
# So the agent only has a high priority.
echo 'QUORUMBEAT_OPTIONS="--scheduling none"' >etc/default/quorumbeat
mkdir $units/quorumbeat.service.d
printf '[Service]\nNice=-5\n' >$units/quorumbeat.service.d/priority.conf
# Node saves its compiled code when it exits, which the agent's processes never do before a power cut.
echo 'setTimeout(require("module").flushCompileCache, 3000).unref()' >lab/save-code.cjs
printf '[Service]\nEnvironment=NODE_OPTIONS=--require=/lab/save-code.cjs\n' >$units/quorumbeat.service.d/code.conf
: >etc/resolv.conf
: >etc/machine-id
rm -f var/lib/dbus/machine-id
sed -i 's/usage-count yes/usage-count no/' etc/drbd.d/global_common.conf

# The files of a container image, for `podman import` and `docker import`.
mkdir -p lab/tiny/bin
cp usr/bin/busybox lab/tiny/bin/
for name in $(usr/bin/busybox --list); do [ "$name" = busybox ] || ln -s busybox "lab/tiny/bin/$name"; done
tar -cf lab/tiny.tar -C lab/tiny .
