/** Real podman on a test machine, with its own storage. The machine needs its own /run. */
import { mkdirSync, writeFileSync } from "node:fs"
import { dirname } from "node:path"
import type { Machine } from "../machines/machine.ts"

const settings = `[containers]
cgroups = "disabled"
pids_limit = 0
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "none"
lock_type = "file"
runtime = "crun"
[engine.runtimes]
crun = ["/usr/local/sbin/crun"]
[network]
network_config_dir = "/run/networks"`

/**
 * Also makes the image `localhost/busybox`. podman's own control groups need privileges that a container may lack, so a
 * wrapper of crun makes groups with the same names below `controlGroup`. The machine's /sys/fs/cgroup must be cgroup2.
 * podman fails while /run/podman.dead exists, and hangs while /run/podman.hangs does.
 */
export function installPodman(machine: Machine, controlGroup: string): void {
  const script = `
mkdir -p /run/podman-etc /run/image/bin ${controlGroup}/podman-${machine.name}
cp -r /etc/containers/. /run/podman-etc
mount --bind /run/podman-etc /etc/containers
for folder in /var/lib/containers /var/lib/cni /usr/local/sbin; do
  mkdir -p $folder; mount -t tmpfs none $folder
done
echo '${settings}' >/etc/containers/containers.conf
printf '[storage]\\ndriver = "vfs"\\nrunroot = "/run/containers"\\ngraphroot = "/var/lib/containers/storage"\\n' \\
  >/etc/containers/storage.conf
cat >/usr/local/sbin/podman <<'END'
#!/bin/sh
[ ! -e /run/podman.dead ] || { echo "Error: the engine is dead" >&2; exit 125; }
[ ! -e /run/podman.hangs ] || exec sleep 1000
exec /usr/bin/podman "$@"
END
cat >/usr/local/sbin/crun <<'END'
#!/bin/sh
for id; do :; done
group=${controlGroup}/podman-${machine.name}/libpod-$id
case " $* " in *" create "*) /bin/mkdir -p $group; echo $$ >$group/cgroup.procs ;; esac
exec /usr/bin/crun "$@"
END
chmod +x /usr/local/sbin/*
cp $(command -v busybox) /run/image/bin
for name in sh sleep httpd cat; do ln -s busybox /run/image/bin/$name; done
tar -C /run/image --mtime=@0 --sort=name -cf /run/image.tar .
podman import --quiet /run/image.tar localhost/busybox`
  machine.run("sh", "-ec", script)
}

/** JSON is YAML. */
export function writeStack(machine: Machine, file: string, stack: object): void {
  mkdirSync(machine.path(dirname(file)), { recursive: true })
  writeFileSync(machine.path(file), JSON.stringify(stack))
}
