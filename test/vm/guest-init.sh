#!/bin/busybox sh
# Init process of the virtual machine: loads one watchdog, starts the agent, breaks something, and reports on the serial
# line what happens. `vm.KEY=VALUE` on the kernel's command line says what.
/bin/busybox mkdir -p /proc /sys /dev /run /tmp /sbin /usr/sbin
/bin/busybox --install -s /bin
export PATH=/bin:/usr/bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
for word in $(cat /proc/cmdline); do
  case $word in vm.*=*)
    key=${word%%=*}
    eval "VM_${key#vm.}=${word#*=}"
    ;;
  esac
done

if [ "$VM_fault" = systemd ]; then exec /usr/lib/systemd/systemd; fi

# stty waits until the serial line has sent all output.
power_off() {
  stty -F /dev/ttyS0 onlcr
  poweroff -f
}
say() { echo "VM $(cut -d' ' -f1 /proc/uptime) $*"; }
watchdog() { cat "/sys/class/watchdog/watchdog0/$1"; }
await() { # FILE: until it is there, 150 s at most
  tries=0
  while [ ! -e "$1" ] && [ $tries -lt 300 ]; do
    sleep 0.5
    tries=$((tries + 1))
  done
  [ -e "$1" ]
}

say booted
ip link set lo up
insmod /modules/watchdog.ko 2>/dev/null
parameters=nowayout=${VM_nowayout:-0}
if [ "$VM_fault" = clocks ]; then parameters="$parameters soft_noboot=1"; fi
if [ "$VM_demand" = 1 ]; then
  sed -i 's#device = "/dev/watchdog0"#on_demand = true#' /app/cluster.toml
fi
if [ "$VM_demand" = 1 ] && [ "$VM_watchdog" = softdog ]; then
  # The agent has to load it. The image has no index of modules.
  rm -f /bin/modprobe
  printf '#!/bin/sh\nexec insmod "/modules/$1.ko" %s\n' "$parameters" >/bin/modprobe
  chmod +x /bin/modprobe
else
  insmod "/modules/$VM_watchdog.ko" $parameters || say insmod-failed
fi

if [ "$VM_fault" = clocks ]; then
  for module in $(cat /modules/gate); do insmod "/modules/$module.ko" || say insmod-failed "$module"; done
  ip address add 10.9.9.9/32 dev lo
  node /app/clock-probe.mjs "$VM_timeout" 2>&1 | sed 's/^/VM measured /'
  say FAULT clocks
  say UNHARMED
  power_off
fi

if [ "$VM_fault" = serial ]; then
  node /app/serial-probe.mjs 2>&1 | sed 's/^/VM serial /'
  say FAULT serial
  say UNHARMED
  power_off
fi

sed -i "s/timeout_s = [0-9]*/timeout_s = $VM_timeout/" /app/cluster.toml

agent() {
  NODE_OPTIONS=--require=/app/block.cjs node /app/quorumbeat.js agent --config /app/cluster.toml --node a1 \
    --key /app/node.key --ring-key /app/ring.key --state-dir /app/state --runtime-dir /run/quorumbeat 2>>/run/log &
  AGENT=$!
}
stay() { # SECONDS: tells each that it lives to see
  second=0
  while [ $second -lt "$1" ]; do
    sleep 1
    second=$((second + 1))
    say alive $second
  done
}

if [ "$VM_fault" = busy ]; then busybox watchdog -T 60 -t 1 /dev/watchdog0; fi
agent
if [ "$VM_fault" = busy ]; then
  await /run/quorumbeat/agent.sock
  sleep 4
  node /app/quorumbeat.js status --all --runtime-dir /run/quorumbeat | sed 's/^/VM status /'
  say FAULT
  [ -e /run/job ] && say service-started
  say UNHARMED
  power_off
fi

if ! await /run/job; then
  sed 's/^/VM log /' /run/log
  power_off
fi
say service-running "$(cat /run/job)"
sleep 3
node /app/quorumbeat.js status --all --runtime-dir /run/quorumbeat | sed 's/^/VM status /'
say ready "$(watchdog state)" "$(watchdog timeout)" "$(watchdog identity)"

if [ "$VM_fault" = idle-kill ] || [ "$VM_fault" = resumed-kill ]; then
  node /app/quorumbeat.js service stop job --runtime-dir /run/quorumbeat
  sleep $((2 * VM_timeout))
  say idle "$(watchdog state)"
fi
if [ "$VM_fault" = resumed-kill ]; then
  node /app/quorumbeat.js service start job --runtime-dir /run/quorumbeat
  await /run/job && sleep $((2 * VM_timeout))
fi

SHELL_PID=$(tr -d ' ' <"/proc/$AGENT/task/$AGENT/children")
CONTROL=$(cat "/proc/$SHELL_PID/task/$SHELL_PID/children")
case $VM_fault in
  stop) kill -STOP $AGENT ;;
  kill | idle-kill | resumed-kill) kill -KILL $AGENT ;;
  kill-all) kill -KILL $AGENT $CONTROL ;;
  block) kill -USR2 $AGENT ;;
  leave) kill -TERM $AGENT ;;
  stop-kill) kill -STOP $AGENT ;;
  revive) kill -KILL $AGENT $CONTROL ;;
esac
say FAULT "$VM_fault"
case $VM_fault in
  panic) echo c >/proc/sysrq-trigger ;;
  suspend)
    echo +8 >/sys/class/rtc/rtc0/wakealarm
    echo mem >/sys/power/state
    say awake
    ;;
  leave)
    wait $AGENT
    say left $? "$(watchdog state)"
    ;;
  stop-kill)
    sleep $((VM_timeout - 1))
    kill -KILL $AGENT $CONTROL
    say killed
    ;;
  revive)
    rm -f /run/job
    agent
    await /run/job && say service-running "$(cat /run/job)"
    ;;
esac
stay $((2 * VM_timeout + 3))
sed 's/^/VM log /' /run/log
say UNHARMED "$(watchdog state)"
power_off
