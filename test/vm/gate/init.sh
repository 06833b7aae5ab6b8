#!/bin/busybox sh
# Init process of a guest of the gate's matrix. The node has a client on eth0, and a container behind NAT on eth1.
/bin/busybox mkdir -p /proc /sys /dev /run /tmp /var/lib /busybox
/bin/busybox --install -s /busybox
export PATH=/usr/sbin:/usr/bin:/busybox
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
ln -s /run /var/run
ln -s busybox /bin/sh
hostname a1
cd /usr/lib/quorumbeat
./quorumbeat-node probe.mjs
busybox reboot -f
