// Debian's Redis on two machines with real agents, run by the OCF agent. Each machine is a container, whose first process
// is the agent. When that is killed, everything on the machine dies immediately.

import { writeFileSync } from "node:fs"
import { join } from "node:path"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { serviceName } from "../../../protocol/units.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { useLab } from "../lab.ts"

export const names = ["a1", "a2"]
export const cache = serviceName("cache")
export const timeout = 60_000
export const virtualIp = "10.98.0.50"
export const password = 'of "the" tést'

const settings = [
  ...["bind * -::*", "include /etc/redis/secret.conf", "dir /var/lib/redis"],
  ...["appendonly yes", "repl-diskless-sync-delay 0", ""],
]
/** As CONFIG REWRITE writes it. There is no `masterauth`. */
const secret = String.raw`requirepass "of \"the\" t\xc3\xa9st"`
const timeouts = { start_timeout_ms: 120_000, stop_timeout_ms: 120_000, monitor_timeout_ms: 60_000 }

type Shown = StatusAnswer["status"]["services"][number]

export const isInSync = ({ state, replicas = [] }: Shown): boolean =>
  state === "running" &&
  replicas.every((each) => each.in_sync) &&
  replicas
    .map(({ role }) => role)
    .sort()
    .join() === "following,primary"

export function useRedis(keys: Readonly<Record<string, number>> = {}) {
  const lab = useLab({
    name: "redis",
    sites: [{ name: "a", nodes: names, tieBreaker: "a2" }],
    hasWitness: false,
    machines: {
      isContainer: true,
      disks: {
        data: { place: "/var/lib/redis", owner: "redis", bytes: 100 * 2 ** 20 },
        configuration: { place: "/etc/redis", owner: "redis" },
        run: { place: "/run/redis", owner: "redis" },
      },
    },
    services: [
      {
        name: cache,
        keys: { replicas: true, proof: "gate" },
        resources: [
          { kind: "ocf", name: "redis", agent: "ocf:heartbeat:redis", ...timeouts, ...keys },
          { kind: "ip", name: "address", address: `${virtualIp}/24` },
        ],
      },
    ],
    companions: ({ machines }) => {
      machines.addGuest("client")
      for (const machine of machines.all) {
        writeFileSync(join(machine.folder("configuration"), "secret.conf"), secret)
        writeFileSync(join(machine.folder("configuration"), "redis.conf"), settings.join("\n"))
      }
    },
  })

  function shown(what: string, holds: (service: Shown) => boolean): Promise<string> {
    let last = ""
    const instead = (): string => last
    return waitFor({ what, limit: timeout, interval: 100, instead }, async () => {
      for (const agent of lab.cluster.agents) {
        const service = (await agent.status())?.status.services.find(({ name }) => name === cache)
        if (service === undefined) continue
        last = JSON.stringify([service.state, service.reason, service.replicas])
        if (service.owner !== undefined && holds(service)) return service.owner
      }
      return undefined
    })
  }

  /** Runs commands at the virtual IP over one connection, and returns one reply for each. */
  function ask(...commands: readonly string[]): readonly string[] {
    const script = `printf '%s\\n' "$@" | REDISCLI_AUTH='${password}' timeout 5 redis-cli -h ${virtualIp}`
    return lab.machines
      .of("client")
      .run("sh", "-c", script, "ask", ...commands)
      .trim()
      .split("\n")
  }

  return { lab, shown, ask }
}
