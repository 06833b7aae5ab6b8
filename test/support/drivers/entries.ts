/** The resources on which `driver-contract.test.ts` runs. The compiler requires an entry for each kind. */
import { randomUUID } from "node:crypto"
import type { KindName } from "../../../node-agent/resources/kinds.ts"
import { waitFor } from "../cluster/waiting.ts"
import { installPodman, writeStack } from "../containers/podman.ts"
import type { Machine } from "../machines/machine.ts"

export interface Entry {
  /** Also the name of its service. */
  readonly title: string
  readonly hasReplicas?: true
  /** Its keys in cluster.toml. `secret` belongs in each key that may hold one. */
  readonly keys: (secret: string) => object
  /**
   * A shell command that checks without the driver. It fails or prints nothing unless the resource is active on the machine.
   * Otherwise it prints something that a restart would change, such as a process id.
   */
  readonly observe: string
  /** Called once for each machine. /run is the machine's own, and empty. */
  readonly prepare?: (machine: Machine) => void | Promise<void>
}

const shell = (script: string, secret: string) => ["/bin/sh", "-c", script, "program", secret]

/** Scripts for a daemon whose start takes a moment, so that it can be cancelled halfway. */
function daemon(pidFile: string) {
  const runs = `kill -0 $(cat ${pidFile} 2>/dev/null) 2>/dev/null`
  return {
    runs,
    start: `${runs} || { sleep 1000 & echo $! >${pidFile}; sleep 0.05; }`,
    stop: `while ${runs}; do kill $(cat ${pidFile}); sleep 0.01; done; rm -f ${pidFile}`,
    observe: `${runs} && cat ${pidFile}`,
  }
}

const plain = daemon("/run/plain.pid")
const store = daemon("/run/store.pid")

/** The control group of the tests' systemd. It is in the host's tree, so it has to be removed. */
export const controlGroup = `/sys/fs/cgroup/quorumbeat-test-${randomUUID()}`

/** A `dns` resource is always a pointer, and has no stop. A `directory` needs DRBD, so `test/vm/` runs it. */
export const entries: {
  readonly [Name in Exclude<KindName, "dns" | "directory">]: readonly [Entry, ...Entry[]]
} = {
  command: [
    {
      title: "command",
      keys: (secret) => ({
        start: shell(plain.start, secret),
        stop: shell(plain.stop, secret),
        monitor: shell(`${plain.runs} || exit 7`, secret),
        environment: { PASSWORD: secret },
      }),
      observe: plain.observe,
    },
    {
      title: "command-replicas",
      hasReplicas: true,
      keys: (secret) => ({
        start: shell(`rm -f /run/primary; ${store.start}`, secret),
        stop: shell(`${store.stop} /run/primary`, secret),
        monitor: shell(`${store.runs} || exit 7; [ ! -e /run/primary ] || exit 8`, secret),
        replica: shell("case $2 in promote) touch /run/primary ;; position) echo 0 0 ;; esac", secret),
      }),
      observe: `[ -e /run/primary ] && ${store.observe}`,
    },
  ],
  ocf: [
    {
      title: "ocf",
      keys: (secret) => ({ agent: "ocf:heartbeat:Dummy", parameters: { state: "/run/dummy", fake: secret } }),
      observe: "stat --format '%i %y' /run/dummy",
    },
  ],
  systemd: [
    {
      title: "systemd",
      keys: () => ({ unit: "daemon.service" }),
      observe: "systemctl show --value --property=MainPID daemon.service | grep -vx 0",
      prepare: startSystemd,
    },
  ],
  compose: [
    {
      title: "compose",
      keys: () => ({ file: "/run/stack/compose.yaml", engine: "podman", project: "stack" }),
      observe: "pgrep --full --exact 'sleep 1001'",
      prepare(machine) {
        installPodman(machine, controlGroup)
        const main = { image: "localhost/busybox", command: "sleep 1001" }
        writeStack(machine, "/run/stack/compose.yaml", {
          services: { main: { ...main, stop_signal: "SIGKILL" } },
        })
      },
    },
  ],
  postgresql: [
    {
      title: "postgresql",
      hasReplicas: true,
      keys: (secret) => ({ data: "/run/postgresql/data", settings: { ssl_passphrase_command: secret } }),
      observe: `setpriv --reuid=postgres /usr/lib/postgresql/15/bin/psql -AtXc \
        'SELECT pg_postmaster_start_time() WHERE NOT pg_is_in_recovery()'`,
      prepare: (machine) => void machine.run("install", "--directory", "--owner=postgres", "/run/postgresql"),
    },
  ],
  port: [
    {
      title: "port",
      keys: () => ({ port: 443 }),
      // The port itself follows the lease, which `gated-port.test.ts` checks.
      observe: "stat --format '%i %y' /run/quorumbeat/port~db.port",
    },
  ],
  ip: [
    {
      title: "ip",
      keys: () => ({ address: "10.98.0.100/24" }),
      observe: "ip -oneline address show to 10.98.0.100",
    },
  ],
}

/**
 * The real systemd, as a user manager whose socket is where `systemctl` looks for the system's. As process 1 it would
 * change settings of the kernel that all machines share.
 */
export async function startSystemd(machine: Machine): Promise<void> {
  const group = `${controlGroup}/${machine.name}`
  const script = `
mkdir -p ${group} /run/systemd/system /run/units
echo $$ >${group}/cgroup.procs
echo '[Unit]' >/run/units/default.target
printf '%s\\n' '[Unit]' DefaultDependencies=no StartLimitIntervalSec=0 \
  '[Service]' 'ExecStartPre=/bin/sleep 0.05' 'ExecStart=/bin/sleep 1000' >/run/units/daemon.service
export HOME=/run XDG_RUNTIME_DIR=/run SYSTEMD_UNIT_PATH=/run/units
exec /lib/systemd/systemd --user`
  machine.start("systemd", ["sh", "-ec", script])
  await waitFor({ what: `systemd on ${machine.name}`, limit: 30_000 }, () => {
    return machine.succeeds("systemctl", "is-active", "default.target") || undefined
  })
}
