/** The real systemd on a machine, as a user manager. As process 1 it would change settings of the kernel that all machines share. */
import { spawnSync } from "node:child_process"
import { throughOwnMachine } from "../runner/own-machine.ts"

/**
 * Shell commands that start systemd with one unit in /run/units. The machine needs a /run of its own. The control group
 * is in the host's tree, so the caller has to remove it.
 */
export function bootSystemd(controlGroup: string, unit: string, serviceLines: readonly string[]): string {
  return `mount -t cgroup2 none /sys/fs/cgroup
group=/sys/fs/cgroup/${controlGroup}/$(hostname)
mkdir -p $group /run/systemd/system /run/units
find $group -mindepth 1 -type d -delete
echo '[Unit]' >/run/units/default.target
cat >/run/units/${unit} <<END
[Unit]
DefaultDependencies=no
StartLimitIntervalSec=0
[Service]
${serviceLines.join("\n")}
END
group=$(mktemp -d $group/boot-XXXXXX)
HOME=/run XDG_RUNTIME_DIR=/run SYSTEMD_UNIT_PATH=/run/units \\
  sh -c 'echo $$ >$0/cgroup.procs && exec /lib/systemd/systemd --user' $group &
timeout 25 sh -c 'until systemctl is-active default.target; do sleep 0.1; done'`
}

/** Its processes may still be dying. Does nothing if it does not exist. */
export function removeControlGroup(name: string): void {
  const script = `mount -t cgroup2 none /run/netns && cd /run/netns || exit
for try in $(seq 50); do [ ! -e "$0" ] || find "$0" -type d -delete && exit; sleep 0.1; done`
  const [program = "", ...before] = throughOwnMachine
  spawnSync(program, [...before, "sh", "-c", script, name], { stdio: "ignore" })
}
