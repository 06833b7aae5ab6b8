/**
 * Mistakes that leave a standby able to run a service, but not to serve its clients. Each is harmless until a
 * failover, so the owner or its site loses power once the status has had the time to notice.
 */
import { copyFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { draw, type Random } from "../../../node-agent/core/step/random.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { now } from "../../support/cluster/waiting.ts"
import { writeKey } from "../../support/dns/bind.ts"
import type { Machine } from "../../support/machines/machine.ts"
import { between, pick } from "../chance.ts"
import { hasSites } from "../plan.ts"
import type { Scene } from "../scene.ts"
import { keyFile, named, nameServersOf } from "../services/named.ts"
import { nginx } from "../services/nginx.ts"
import { gatedPort } from "../services/port.ts"
import type { Service } from "../services/service.ts"
import type { Action, Step } from "../step.ts"
import { linger, ownerOf } from "./target.ts"

/** Time in ms after which the forecast is judged, even if the status shows no fault. */
const noticedWithin = 75_000

interface Setting {
  readonly scene: Scene
  readonly service: Service
  readonly owner: Agent
  /** The next in line, and perhaps further ones. */
  readonly standbys: readonly Agent[]
}

type Mistake = Required<Pick<Action, "text" | "run" | "undo">> & { readonly affected: readonly Agent[] }

export const clientWayFaults: readonly Step[] = [
  beforeFailover("port-closed", [nginx, gatedPort], ({ scene, service, standbys }) => {
    const { port, protocol } = service.ways(scene.plan, scene.machines)[0] ?? {}
    const match = `${protocol === "echo" ? "udp" : "tcp"} dport ${port}`
    return {
      text: `the firewall of ${namesOf(standbys)} drops ${match}`,
      affected: standbys,
      run: () => standbys.map(({ machine }) => drop(machine, match)),
      undo: () => standbys.map(({ machine }) => reopen(machine)),
    }
  }),
  beforeFailover("key-wrong", [named], ({ standbys }) => ({
    text: `${namesOf(standbys)} gets a key that the name server does not know`,
    affected: standbys,
    run: () => standbys.map(({ machine }) => writeKey(machine.path(keyFile))),
    undo: () =>
      standbys.map(({ machine }) => copyFileSync(machine.folder("named.key"), machine.path(keyFile))),
  })),
  {
    ...beforeFailover("secondary-lags", [named], ({ scene, owner }) => {
      const { primary, secondary } = nameServersOf(scene.machines)
      const { operator, clients, cluster } = scene
      return {
        text: "the public name server no longer gets NOTIFY, and misses the update for a restart",
        affected: cluster.agents.filter(({ node }) => node.site !== owner.node.site),
        async run() {
          drop(secondary, `ip saddr ${primary.address} th dport 53`)
          // Nothing shows the fault until an update is missed.
          operator.holdDown(named.name)
          await operator.insist(owner, ["service", "stop", named.name])
          await linger(30_000, () => clients.owner(named.name) === undefined)
          await operator.insist(owner, ["service", "start", named.name])
          operator.release(named.name)
        },
        undo() {
          reopen(secondary)
          primary.update(`add repaired.lab 1 TXT "${now()}"`)
        },
      }
    }),
    fits: (plan) => hasSites(plan) && plan.spared === undefined && plan.services.includes(named),
  },
]

function beforeFailover(
  name: string,
  services: readonly Service[],
  make: (setting: Setting) => Mistake,
): Step {
  return {
    name,
    weight: 3,
    fits: (plan) => plan.spared === undefined && services.some((service) => plan.services.includes(service)),
    choose(scene, random) {
      const service = pick(
        random,
        services.filter((each) => scene.plan.services.includes(each)),
      )
      const owner = ownerOf(scene, service.name)
      // Beside other faults, it would not be known what the forecast is about.
      if (owner === undefined || scene.inEffect.length > 0) return undefined
      const others = scene.cluster.agents.filter((agent) => agent !== owner)
      const standbys = others.slice(0, between(random, 1, others.length))
      const { affected, run, ...mistake } = make({ scene, service, owner, standbys })
      return {
        ...mistake,
        isNoticed: true,
        async run() {
          await run()
          await awaitNotice(scene, service.name, affected)
        },
        sequel: () => lossOfOwner(scene, service.name, random),
        endsRound: true,
      }
    },
  }
}

async function awaitNotice(scene: Scene, service: string, affected: readonly Agent[]): Promise<void> {
  const from = now()
  const isShown = async (): Promise<boolean> => {
    const { status } = (await ownerOf(scene, service)?.status()) ?? {}
    const { pointer_faults = [], unreachable = [] } =
      status?.services.find(({ name }) => name === service) ?? {}
    return affected.every(({ name }) => [...pointer_faults, ...unreachable].some(({ node }) => node === name))
  }
  while (now() - from < noticedWithin && !(await isShown())) await sleep(1_000)
  scene.say(`  the status ${(await isShown()) ? "shows" : "does not show"} it`)
  // The other displays are up to a few seconds behind.
  await sleep(5_000)
}

function lossOfOwner(scene: Scene, service: string, random: Random): Action | undefined {
  const { cluster, plan } = scene
  const owner = ownerOf(scene, service)
  if (owner === undefined) return undefined
  const {
    name,
    node: { site },
  } = owner
  return hasSites(plan) && draw(random) < 2 / 3
    ? { text: `site ${site} loses power`, failure: { kind: "site", site }, run: () => cluster.loseSite(site) }
    : { text: `${name} loses power`, failure: { kind: "node", node: name }, run: () => cluster.turnOff(name) }
}

function drop(machine: Machine, match: string): void {
  machine.run(
    "nft",
    `table inet mistake { chain input { type filter hook input priority 0; ${match} drop; }; }`,
  )
}

/** The table is gone already if the machine has booted since. */
function reopen(machine: Machine): void {
  machine.run("nft", "add table inet mistake; delete table inet mistake")
}

function namesOf(agents: readonly Agent[]): string {
  return agents.map(({ name }) => name).join(" and ")
}
