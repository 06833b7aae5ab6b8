#!/bin/sh
# Init process of each machine of a pair (pair.ts): prepares the machine, and then runs the lines that come over the serial
# port. `pair.NUMBER` on the kernel's command line says which machine this is.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root
if [ "$1" = commands ]; then
  exec </dev/ttyS0 >/dev/ttyS0 2>&1
  stty -echo
  echo "END 0"
  while read -r line; do
    eval "$line"
    # Output need not end with a newline: after a power failure, a log may end with zeros.
    printf '\nEND %s\n' "$?"
  done
fi
mkdir -p /proc /sys /dev /run /tmp /srv/data
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mount -t tmpfs run /run
mkdir -p /run/lock /run/drbd
number=$(sed 's/.*pair\.\([0-9]\).*/\1/' /proc/cmdline)
echo "a$number" >/proc/sys/kernel/hostname
for module in $(cat /modules/order); do insmod "/modules/$module.ko"; done
# What has to outlive a power failure. The disk is empty at first.
mount /dev/vda /var/lib 2>/dev/null || { mkfs.ext4 -q -d /var/lib /dev/vda && mount /dev/vda /var/lib; }
mkdir -p /var/lib/drbd
ln -s vdb /dev/sdb
ip link set lo up
ip address add "10.0.0.$number/24" dev eth0
ip link set eth0 up
dmesg -n 1
# With systemd, a unit runs the commands.
[ -e /etc/systemd/system/commands.service ] && exec /lib/systemd/systemd --unit=commands.service --show-status=no
exec /init commands
