/** Changes of one service with `quorumbeat config apply`. The first configuration is applied again after the repair. */
import { copyFileSync, readFileSync, writeFileSync } from "node:fs"
import type { Random } from "../../../node-agent/core/step/random.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { type ServicePlan, serviceTables } from "../../support/cluster/cluster-toml.ts"
import { between, pick } from "../chance.ts"
import { hasSites, type Plan } from "../plan.ts"
import type { Scene } from "../scene.ts"
import { type Service, sharedTicket } from "../services/service.ts"
import type { Step } from "../step.ts"
import { atTerminal, typed } from "./manner.ts"

interface Edit {
  readonly purpose: string
  /** `undefined` removes the service. */
  readonly edited: ServicePlan | undefined
  /** Another service, which takes resources from the edited one. */
  readonly added?: ServicePlan
  /** A node that is down, and that gets the new file by hand, as from configuration management. */
  readonly absent?: Agent | undefined
}

interface Change {
  readonly name: string
  readonly weight: number
  /** The services that it may be made to. */
  readonly fits: (service: Service, plan: Plan) => boolean
  readonly edit: (service: ServicePlan, scene: Scene, random: Random) => Edit
}

/** A database that is removed, or loses a node, needs steps of its own to get its data back. */
const hasNoData = ({ keys }: Service, plan: Plan): boolean => keys(plan).replicas !== true

const all: readonly Change[] = [
  {
    name: "reconfigure",
    weight: 2,
    fits: () => true,
    edit(service, _scene, random) {
      const name = `renamed${between(random, 1, 999)}`
      const resources = service.resources.map((each, index) => (index === 0 ? { ...each, name } : each))
      return { purpose: `a resource of ${service.name} is renamed`, edited: { ...service, resources } }
    },
  },
  {
    name: "drop-node",
    weight: 1,
    fits: hasNoData,
    edit(service, { cluster }, random) {
      const able = cluster.agents.filter(({ name }) => nodesOf(service)?.includes(name) ?? true)
      // A node that is out of order is the usual one to drop.
      const absent = able.find(({ isRunning }) => !isRunning)
      const { name } = absent ?? pick(random, able)
      const nodes = able.map((each) => each.name).filter((each) => each !== name)
      const edited = { ...service, keys: { ...service.keys, nodes } }
      return { purpose: `${name} is dropped from the nodes of ${service.name}`, edited, absent }
    },
  },
  {
    name: "remove",
    weight: 1,
    fits: hasNoData,
    edit: ({ name }) => ({ purpose: `${name} is removed`, edited: undefined }),
  },
  {
    // The clients keep asking the same addresses, so they see an overlap of the two services.
    name: "move-address",
    weight: 2,
    fits: (service, plan) => service.hasAddresses === true && hasNoData(service, plan),
    edit: (service) => ({
      purpose: `the addresses of ${service.name} pass to another service`,
      edited: undefined,
      added: { ...service, name: `${service.name}-next` },
    }),
  },
  {
    // A mistake: the service belongs to one site because the other one lacks its subnet.
    name: "widen",
    weight: 1,
    fits: ({ ticket }, plan) => hasSites(plan) && ticket?.sites.length === 1,
    edit(service, { cluster }) {
      const keys = {
        ...service.keys,
        ticket: sharedTicket.name,
        nodes: cluster.agents.map(({ name }) => name),
      }
      return { purpose: `${service.name} is allowed at all sites`, edited: { ...service, keys } }
    },
  },
]

function nodesOf({ keys }: ServicePlan): readonly string[] | undefined {
  return Array.isArray(keys?.nodes) ? keys.nodes : undefined
}

export const changes: readonly Step[] = all.map(({ name, weight, fits, edit }) => ({
  ...atTerminal(name, weight, (agent, scene, random) => {
    const { plan, operator, servicePlans } = scene
    const chosen = pick(
      random,
      plan.services.filter((service) => fits(service, plan)),
    ).name
    const service = servicePlans.find((each) => each.name === chosen)
    // Each file is the first one with one edit, so a second change would undo the first.
    if (service === undefined || scene.inEffect.some(({ text }) => text.includes(applying))) return undefined
    const { purpose, edited, added = [], absent } = edit(service, scene, random)
    const services = servicePlans.flatMap((each) => (each === service ? (edited ?? []) : each)).concat(added)
    const command = typed(scene, random, {
      agent,
      words: apply(agent),
      purpose: applying + purpose,
      lines: 6,
    })
    return {
      ...command,
      async run() {
        if (edited === undefined) operator.holdDown(chosen)
        const version = await writeNext(scene, agent, services)
        await command.run()
        if (absent !== undefined && (await versionAt(scene, agent)) === version)
          copyFileSync(fileOf(agent), absent.configFile)
      },
      async undo() {
        await restore(scene)
        if (edited === undefined) operator.release(chosen)
      },
    }
  }),
  fits: (plan) => plan.services.some((service) => fits(service, plan)),
}))

const applying = "config apply, "

const fileOf = ({ machine }: Agent): string => machine.folder("next.toml")

const apply = (agent: Agent): readonly string[] => ["config", "apply", fileOf(agent), "--yes"]

async function versionAt(scene: Scene, agent: Agent): Promise<number> {
  return (await scene.displays.status(agent))?.status.configuration.version ?? 1
}

/** Writes the cluster's file with these services, and returns its version: the one after the node's. */
async function writeNext(scene: Scene, agent: Agent, services: readonly ServicePlan[]): Promise<number> {
  const version = (await versionAt(scene, agent)) + 1
  const [head = ""] = readFileSync(scene.cluster.layout.configFile, "utf8").split("[[service]]")
  const next = head.replace(/^version = \d+$/m, `version = ${version}`)
  writeFileSync(fileOf(agent), next + services.map(serviceTables).join(""))
  return version
}

/** A node may not reach the site that runs the service, so the nodes take turns. */
async function restore(scene: Scene): Promise<void> {
  const { cluster, operator, servicePlans } = scene
  await operator.followAdvice(cluster.agents)
  await operator.persevere("the first configuration cannot be applied again", async () => {
    const refusals: string[] = []
    for (const agent of cluster.agents) {
      await writeNext(scene, agent, servicePlans)
      const { status, output } = await operator.type(agent, apply(agent))
      if (status === 0 || output.includes("no differences")) return []
      refusals.push(`${agent.name}: ${output}`)
    }
    return refusals
  })
}
